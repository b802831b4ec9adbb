// Package raftstore opens Raft's stores and wraps them: a disk that fails or hangs
// ends the process, a vote is written as one value, and damage is detected. It
// must not know what the log entries mean.
//
// In a node's directory, raft.db (raft-boltdb) holds term and vote. The log is in
// raft.db too, or in the folder wal (raft-wal, segment files of 16 MiB), whose list
// of segments is in raft.db. The kind is chosen when the stores are made; only
// Migrate changes it.
//
// Both libraries repair damage by dropping data, without an error: bolt goes back by a
// transaction, and raft-wal ends the newest segment at the first frame that it cannot
// read. So bolt's meta pages and the frames of that segment are read here, before the
// libraries open them.
//
// # What is detected
//
// Every entry is stored with a CRC-32C of its index, term, type, data and
// extensions. All of them are verified when the log is opened, and each again when
// it is read from disk later. So wrong bytes in an entry, and an entry in the place
// of another, keep a node from starting and end one that runs.
//
// A gap in the log, or between the newest usable snapshot and the log, keeps a node
// from starting.
//
// raft.db: so do a key or a page out of place, a file that was cut or emptied, and
// an invalid meta page (bolt would go back to the one before it, and forget the
// newest vote or entries). Term, vote and the list of segments have checksums too.
//
// wal: so do a missing segment, and a newest segment that is shorter than it was
// made. In the newest segment, an incomplete batch may be the one that was being
// written when the process ended; it is then removed. It is damage if the log is
// known to have gone on after it:
//
//   - An entry of a later batch is still there: each has its position in its batch
//     under its checksum, and everything before a batch was on disk when the batch
//     was written.
//   - raft.db says that the log had reached a higher index. That is updated when the
//     log is opened and closed, with the first entries of each segment, when a
//     segment is full, when the log is truncated at either end, and after every 4096
//     entries.
//
// # What is not detected
//
// wal: the loss of the last batch alone, or of the last batches if no complete entry
// of a later batch is left, back to the index in raft.db. That looks like a write
// that was interrupted. bolt: that the disk lost a whole transaction, all of its
// pages. Both: wrong bytes in the key under which raft.db has a term or a vote, and
// files that were all replaced by older ones.
package raftstore

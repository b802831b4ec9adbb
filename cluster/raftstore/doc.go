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
// In raft.db, a node is also kept from starting by a key or a page out of place, a file that was cut or
// emptied, and an invalid meta page (bolt would go back to the previous meta page, and forget the
// newest vote or entries). Term, vote and the list of segments have checksums too.
//
// In wal, a node is also kept from starting by a missing segment, and by a newest segment that is shorter than
// it was made. In the newest segment, an incomplete batch may be the batch that was being
// written when the process ended; it is then removed. It counts as damage if the log is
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
// In wal, the loss of the last batch alone is not detected, because it looks like an interrupted
// write. Neither is the loss of several last batches, back to the index in raft.db, if no complete entry
// of a later batch is left. In bolt, it is not detected if the disk lost all pages of a whole
// transaction, or if the last page of a level counts too few keys, which hides the newest entries.
// In both kinds, wrong bytes in the key under which raft.db has a term or a vote are
// not detected, nor files that were all replaced by older copies.
package raftstore

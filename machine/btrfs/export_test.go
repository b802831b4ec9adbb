package btrfs

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"slices"

	"waypoint/internal/sendstream"
)

// FlushesOne reports whether the store can flush a single subvolume.
func (s *Store) FlushesOne() bool { return s.flushesOne }

// SyncTogether makes the store act as if it could not.
func (s *Store) SyncTogether() { s.flushesOne = false }

// PretendOldProgram makes the store act as if "btrfs receive" could not make holes.
func (s *Store) PretendOldProgram() { s.punchesHoles = false }

// IsAtLeast compares versions.
func IsAtLeast(text string, major, minor int) bool { return isAtLeast(text, major, minor) }

// UseOnlyProgram makes the store pass small streams to "btrfs receive" too, as release 0.3 does.
func (s *Store) UseOnlyProgram() { s.maxHeld = 0 }

// Transaction commits all changes, and returns the number of the last transaction.
func (s *Store) Transaction() (uint64, error) { return commit(s.top) }

// ForgedStreams returns streams that begin like a real one, and that each use path in another way. The regular file
// "file" must exist.
func ForgedStreams(real []byte, path string) (streams [][]byte) {
	var first sendstream.Command
	_ = sendstream.Read(bytes.NewReader(real), func(c sendstream.Command) error {
		first = c.Clone()
		return io.EOF
	})
	number, time := make([]byte, 8), make([]byte, 12)
	nobody := binary.LittleEndian.AppendUint64(nil, 65534)
	for _, c := range []sendstream.Command{
		sendstream.WriteCommand(path, 0, []byte("lost")),
		sendstream.HoleCommand(path, 0, blockSize),
		commandAt(sendstream.CmdTruncate, path).With(sendstream.AttrSize, number),
		commandAt(sendstream.CmdChmod, path).With(sendstream.AttrMode, number),
		commandAt(sendstream.CmdChown, path).With(sendstream.AttrOwner, nobody).With(sendstream.AttrGroup, nobody),
		commandAt(sendstream.CmdTimes, path).With(sendstream.AttrAccessTime, time).With(sendstream.AttrModifyTime, time),
		commandAt(sendstream.CmdMakeFile, path+".new"),
		commandAt(sendstream.CmdMakeDir, path+".new"),
		commandAt(sendstream.CmdRename, path).With(sendstream.AttrPathTo, []byte("stolen")),
		commandAt(sendstream.CmdRename, "file").With(sendstream.AttrPathTo, []byte(path)),
		commandAt(sendstream.CmdLink, "stolen").With(sendstream.AttrPathLink, []byte(path)),
		commandAt(sendstream.CmdUnlink, path),
	} {
		streams = append(streams, sendstream.Encode(first, c, sendstream.Command{Kind: sendstream.CmdEnd}))
	}
	return streams
}

// ClonedFiles returns the files from which a stream clones.
func ClonedFiles(stream []byte) (paths []string) {
	_ = sendstream.Read(bytes.NewReader(stream), func(c sendstream.Command) error {
		if c.Kind == sendstream.CmdClone {
			paths = append(paths, c.Text(sendstream.AttrClonePath))
		}
		return nil
	})
	return slices.Compact(paths)
}

// StreamThatWrites returns a stream that makes a symbolic link to target, and then writes to path.
func StreamThatWrites(path, link, target string) []byte {
	const attrTransaction = 2
	id := uuid{1}
	return sendstream.Encode(
		commandAt(sendstream.CmdSubvolume, "s").With(sendstream.AttrUUID, id[:]).With(attrTransaction, make([]byte, 8)),
		commandAt(sendstream.CmdSymlink, link).With(sendstream.AttrPathLink, []byte(target)),
		sendstream.WriteCommand(path, 0, []byte("lost")),
		sendstream.Command{Kind: sendstream.CmdEnd},
	)
}

func commandAt(kind uint16, path string) sendstream.Command {
	return sendstream.Command{Kind: kind}.With(sendstream.AttrPath, []byte(path))
}

// AwaitWrite waits as the store does while it is idle.
func (s *Store) AwaitWrite(ctx context.Context) error { return s.awaitWrite(ctx) }

// Supervise runs work in the place of a probe.
func (s *Store) Supervise(ctx context.Context, work func() error) error {
	return s.supervise(ctx, work)
}

// Grow and Shrink do at once what Run does in time.
func (s *Store) Grow()                            { s.grow() }
func (s *Store) Shrink(ctx context.Context) error { return s.shrink(ctx) }

// TearsWrites reports whether direct writes can leave wrong checksums with this kernel.
func (s *Store) TearsWrites() bool { return s.tearsWrites(s.cfg.volumes()) }

// PretendTornWrites makes the store act as if they could, or could not.
func (s *Store) PretendTornWrites(tears bool) { s.tearsWrites = func(string) bool { return tears } }

// LogDir returns the directory of a store's log.
func LogDir(cfg Config) string { return cfg.logDir() }

// ApplyOlderEntries does at once what Run does with the log in time.
func (s *Store) ApplyOlderEntries() error { return s.log.apply(olderEntries) }

// ApplyHalfway makes the snapshots of the first entries in the log, and stops there as if the power had been cut.
func (v *Volume) ApplyHalfway(count int) error {
	entries := v.backlog().entries
	count = min(count, len(entries))
	return v.makeSnapshots(entries, entries[max(count-1, 0):count])
}

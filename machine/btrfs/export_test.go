package btrfs

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"slices"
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
	var first command
	_ = readStream(bytes.NewReader(real), func(c command) error {
		first = c.clone()
		return io.EOF
	})
	at, number, time := attribute{attrPath, []byte(path)}, make([]byte, 8), make([]byte, 12)
	nobody := binary.LittleEndian.AppendUint64(nil, 65534)
	for _, c := range []command{
		writeCommand(path, 0, []byte("lost")),
		holeCommand(path, 0, blockSize),
		{cmdTruncate, []attribute{at, {attrSize, number}}},
		{cmdChmod, []attribute{at, {attrMode, number}}},
		{cmdChown, []attribute{at, {attrOwner, nobody}, {attrGroup, nobody}}},
		{cmdTimes, []attribute{at, {attrAccessTime, time}, {attrModifyTime, time}}},
		{cmdMakeFile, []attribute{{attrPath, []byte(path + ".new")}}},
		{cmdMakeDir, []attribute{{attrPath, []byte(path + ".new")}}},
		{cmdRename, []attribute{at, {attrPathTo, []byte("stolen")}}},
		{cmdRename, []attribute{{attrPath, []byte("file")}, {attrPathTo, []byte(path)}}},
		{cmdLink, []attribute{{attrPath, []byte("stolen")}, {attrPathLink, []byte(path)}}},
		{cmdUnlink, []attribute{at}},
	} {
		streams = append(streams, encode(first, c, command{kind: cmdEnd}))
	}
	return streams
}

// ClonedFiles returns the files from which a stream clones.
func ClonedFiles(stream []byte) (paths []string) {
	_ = readStream(bytes.NewReader(stream), func(c command) error {
		if c.kind == cmdClone {
			paths = append(paths, c.text(attrClonePath))
		}
		return nil
	})
	return slices.Compact(paths)
}

// StreamThatWrites returns a stream that makes a symbolic link to target, and then writes to path.
func StreamThatWrites(path, link, target string) []byte {
	const cmdSymlink, attrTransaction, attrTarget = 8, 2, 17
	id := uuid{1}
	header := []attribute{{attrPath, []byte("s")}, {attrUUID, id[:]}, {attrTransaction, make([]byte, 8)}}
	return encode(
		command{cmdSubvolume, header},
		command{cmdSymlink, []attribute{{attrPath, []byte(link)}, {attrTarget, []byte(target)}}},
		writeCommand(path, 0, []byte("lost")),
		command{kind: cmdEnd},
	)
}

func encode(commands ...command) []byte {
	var stream bytes.Buffer
	w := newStreamWriter(&stream)
	for _, c := range commands {
		_ = w.write(c) // a bytes.Buffer does not fail
	}
	return stream.Bytes()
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

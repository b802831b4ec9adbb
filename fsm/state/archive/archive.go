// Package archive writes and reads snapshot archives: the whole state of a cluster in one
// file that is kept outside of it, and what an operator needs to know about it. Secrets
// stay sealed. It must not know Raft, nor how a state is replaced.
//
// An archive is
//
//	magic, format version (one byte)
//	the length of a clusterpb.Archive (uvarint), and the message
//	a snapshot of package state, which has a checksum of its own
//	SHA-256 of all bytes before it
package archive

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/clusterpb"
	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/protocol"
)

const (
	magic         = "waypoint archive\n"
	formatVersion = 1
	sumSize       = sha256.Size
	// maxAbout is the largest size of the description, in bytes. It is enough for several hundred nodes.
	maxAbout = 1 << 20
)

// Write writes the archive of a snapshot. The term and the build are those of the node that took the snapshot.
func Write(w io.Writer, snapshot *state.Snapshot, term uint64, build *versionpb.Build) error {
	tx := snapshot.Tx()
	meta := tx.Meta()
	about, err := proto.Marshal(&clusterpb.Archive{
		ClusterId:   meta.ClusterID,
		Epoch:       meta.Epoch,
		Index:       meta.Index,
		Term:        term,
		Time:        timestamppb.New(meta.Time),
		Build:       protocol.StoredAs(build, meta.NodeVersion),
		NodeVersion: meta.NodeVersion,
		Members:     tx.Nodes(),
	})
	if err != nil {
		return errs.New(errs.Internal, "describe the archive: %w", err)
	}
	head := binary.AppendUvarint(append([]byte(magic), formatVersion), uint64(len(about)))
	sum := sha256.New()
	out := io.MultiWriter(w, sum)
	if _, err := out.Write(append(head, about...)); err != nil {
		return err
	}
	if _, err := snapshot.WriteTo(out); err != nil {
		return err
	}
	_, err = w.Write(sum.Sum(nil))
	return err
}

// Archive is an archive whose checksum is right.
type Archive struct {
	About *clusterpb.Archive
	state *io.SectionReader
}

// Open reads the whole archive, which has size bytes, and checks it without loading the state.
// The error is of kind Invalid if the archive is incomplete or damaged, and of kind Protocol if
// a newer release has written it in another format.
func Open(r io.ReaderAt, size int64) (*Archive, error) {
	head := make([]byte, len(magic)+1)
	if _, err := r.ReadAt(head, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	switch {
	case !bytes.HasPrefix(head, []byte(magic)):
		return nil, errs.New(errs.Invalid, "this is not a snapshot archive of Waypoint")
	case head[len(magic)] > formatVersion:
		return nil, errs.New(errs.Protocol,
			"the archive has format %d, and this release reads format %d: use the release that wrote it",
			head[len(magic)], formatVersion)
	}
	if err := verifySum(r, size); err != nil {
		return nil, err
	}
	in := io.NewSectionReader(r, 0, size-sumSize)
	at, about, err := readAbout(in, int64(len(head)))
	if err != nil {
		return nil, errs.New(errs.Invalid, "read the archive's description: %w", err)
	}
	return &Archive{About: about, state: io.NewSectionReader(r, at, size-sumSize-at)}, nil
}

func verifySum(r io.ReaderAt, size int64) error {
	want := make([]byte, sumSize)
	sum := sha256.New()
	if size > sumSize {
		if _, err := r.ReadAt(want, size-sumSize); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if _, err := io.Copy(sum, io.NewSectionReader(r, 0, size-sumSize)); err != nil {
			return err
		}
	}
	if !bytes.Equal(sum.Sum(nil), want) {
		return errs.New(errs.Invalid, "the archive is damaged or incomplete: its checksum does not match")
	}
	return nil
}

// readAbout reads the description that begins at the offset, and returns where it ends.
func readAbout(in *io.SectionReader, at int64) (end int64, about *clusterpb.Archive, err error) {
	if _, err := in.Seek(at, io.SeekStart); err != nil {
		return 0, nil, err
	}
	buffered := bufio.NewReaderSize(in, binary.MaxVarintLen64)
	size, err := binary.ReadUvarint(buffered)
	if err != nil {
		return 0, nil, err
	}
	if size > maxAbout {
		return 0, nil, errs.New(errs.Invalid, "it claims %d bytes", size)
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(buffered, data); err != nil {
		return 0, nil, err
	}
	about = &clusterpb.Archive{}
	start := at + int64(len(binary.AppendUvarint(nil, size)))
	return start + int64(size), about, proto.Unmarshal(data, about)
}

// Load loads the state into a new store, which checks every row. It refuses a state that a
// server of the given build cannot take over: one from a newer release, from a release that is
// too old, or with a newer node protocol.
func (a *Archive) Load(build *versionpb.Build) (*state.Store, error) {
	if err := a.checkBuild(build); err != nil {
		return nil, err
	}
	store := state.New()
	if err := store.Restore(a.Snapshot()); err != nil {
		return nil, errs.New(errs.Invalid, "load the state in the archive: %w", err)
	}
	return store, a.checkMeta(store.Meta())
}

// Configuration loads what users had configured, so that it can be compared with the current state; see
// state.Tx.Configuration. It refuses what Load refuses. The error is of kind Exhausted if the rows take
// more than room bytes of memory.
func (a *Archive) Configuration(build *versionpb.Build, now *state.Tx, room int64) (*state.Tx, error) {
	if err := a.checkBuild(build); err != nil {
		return nil, err
	}
	then, err := now.Configuration(a.Snapshot(), room)
	switch {
	case errors.Is(err, state.ErrRoom):
		return nil, errs.New(errs.Exhausted,
			"the snapshot differs from the state of the cluster by more than the %d MiB of memory "+
				"that this server has left for it: raise the server's memory limit, then try again", room>>20)
	case err != nil:
		return nil, errs.New(errs.Invalid, "load the state in the archive: %w", err)
	}
	return then, a.checkMeta(then.Meta())
}

func (a *Archive) checkBuild(build *versionpb.Build) error {
	if err := protocol.CheckStoredData(a.About.GetBuild(), build); err != nil {
		return err
	}
	active := a.About.GetNodeVersion()
	known := build.GetRanges().GetNode().GetCurrent()
	if active > known {
		return errs.New(errs.Protocol,
			"the state needs version %d of the node protocol, and this release knows up to %d: use release %s",
			active, known, a.About.GetBuild().GetRelease())
	}
	return nil
}

func (a *Archive) checkMeta(m state.Meta) error {
	asDescribed := m.ClusterID == a.About.GetClusterId() &&
		m.Epoch == a.About.GetEpoch() &&
		m.Index == a.About.GetIndex()
	if !asDescribed || m.ClusterID == "" {
		return errs.New(errs.Invalid, "the state in the archive is not the one that it describes")
	}
	return nil
}

// Snapshot returns the state in the archive, as package state has written it.
func (a *Archive) Snapshot() io.Reader { return io.NewSectionReader(a.state, 0, a.state.Size()) }

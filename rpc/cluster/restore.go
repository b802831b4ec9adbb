package cluster

import (
	"errors"
	"io"
	"os"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/fsm"
	"waypoint/fsm/state"
	"waypoint/fsm/state/archive"
	"waypoint/internal/bulk"
	"waypoint/internal/ids"
	"waypoint/internal/seal"
	"waypoint/protocol"
	"waypoint/rpc/call"
	"waypoint/version"
)

const (
	// maxArchive is the size in bytes of the largest archive that is received.
	maxArchive = 2 << 30
	// archiveSilence and archiveLimit bound how long an archive may take to arrive.
	archiveSilence = 30 * time.Second
	archiveLimit   = 30 * time.Minute
	// keepFree is how many bytes an archive leaves free on the disk, for the cluster's log.
	keepFree = 512 << 20
	// restoreCopies is how many copies of the restored data are in memory at once: in the snapshot, in the
	// state, and in the commands between them.
	restoreCopies = 3
)

type restoreStream = grpc.ClientStreamingServer[clusterpb.RestoreSnapshotRequest, clusterpb.RestoreSnapshotResponse]

// RestoreSnapshot sets the configuration back to that in an archive. It uses ordinary commands, which
// take effect between the writes of others, so no history is replaced. Everything is
// checked before the first command.
func (s *Service) RestoreSnapshot(stream restoreStream) error {
	select {
	case s.restores <- struct{}{}:
		defer func() { <-s.restores }()
	default:
		return errs.New(errs.Exhausted, "this node is checking another snapshot: try again when that is done")
	}
	file, err := s.cfg.TempFile()
	if err != nil {
		return errs.New(errs.Internal, "make a file for the snapshot: %w", err)
	}
	defer os.Remove(file.Name())
	defer file.Close()
	checkOnly, size, err := receive(stream, file)
	if err != nil {
		return err
	}
	saved, err := archive.Open(file, size)
	if err != nil {
		return err
	}
	memoryLimit := s.cfg.FreeMemory() / restoreCopies
	snapshot, err := saved.Configuration(version.Build(), s.cfg.State.ReadLocal(stream.Context()), memoryLimit)
	if errs.Is(err, errs.Exhausted) {
		s.cfg.Logger.Warn("refused to restore a snapshot",
			"index", saved.About.GetIndex(), "MiB", size>>20, "error", err)
	}
	if err != nil {
		return err
	}
	current, err := s.cfg.State.Read(stream.Context())
	if err != nil {
		return err
	}
	plan, err := planRestore(current, snapshot)
	if err == nil {
		err = s.checkKeys(snapshot)
	}
	if err != nil {
		return err
	}
	if !checkOnly {
		if err := s.restore(stream, current.Meta(), plan.Commands); err != nil {
			return err
		}
	}
	return stream.SendAndClose(&clusterpb.RestoreSnapshotResponse{
		Archive: saved.About,
		Index:   current.Meta().Index,
		Time:    timestamppb.New(current.Meta().Time),
		Changes: plan.Changes,
	})
}

// receive writes the archive to the file. checkOnly means that the caller wants nothing restored.
func receive(stream restoreStream, file *os.File) (checkOnly bool, size int64, err error) {
	info := call.From(stream.Context())
	silent := errs.New(errs.Unavailable, "no part of the snapshot has arrived for %s: try again", archiveSilence)
	progress, stop := info.EndIfSilent(archiveSilence, silent)
	defer stop()
	tooSlow := errs.New(errs.Unavailable,
		"the snapshot has not arrived within %s: use a faster connection", archiveLimit)
	_, stopLimit := info.EndIfSilent(archiveLimit, tooSlow)
	defer stopLimit()
	out := &bulk.Writer{File: file, KeepFree: keepFree}
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return checkOnly, size, nil
		}
		if err != nil {
			return false, 0, err
		}
		progress()
		checkOnly = checkOnly || part.GetCheck()
		size += int64(len(part.GetData()))
		if size > maxArchive {
			return false, 0, errs.New(errs.Exhausted, "the snapshot is larger than %d MiB", maxArchive>>20)
		}
		if _, err := out.Write(part.GetData()); err != nil {
			return false, 0, err
		}
	}
}

func planRestore(current, snapshot *state.Tx) (*fsm.RestorePlan, error) {
	currentMeta := current.Meta()
	snapshotMeta := snapshot.Meta()
	if currentMeta.ClusterID != snapshotMeta.ClusterID {
		return nil, errs.New(errs.Invalid,
			"the snapshot is of cluster %s, and this is cluster %s", snapshotMeta.ClusterID, currentMeta.ClusterID)
	}
	if snapshotMeta.NodeVersion > currentMeta.NodeVersion {
		return nil, errs.New(errs.Protocol,
			"the snapshot needs version %d of the node protocol, and version %d is active: upgrade all servers first, and run %q",
			snapshotMeta.NodeVersion, currentMeta.NodeVersion, protocol.FinalizeCommand)
	}
	return fsm.PlanRestore(current, snapshot)
}

// checkKeys refuses a snapshot with values that could not be opened.
func (s *Service) checkKeys(snapshot *state.Tx) error {
	known := s.cfg.RootKeys()
	for _, sealed := range snapshot.Sealed() {
		if id := seal.KeyOf(sealed); !slices.Contains(known, id) {
			return errs.New(errs.Invalid,
				"the snapshot needs the root key %s: "+
					"add it with \"waypoint operator keyring import\" on the host of a server",
				id)
		}
	}
	return nil
}

// restore applies each command as a call of its own: the stream's request id may be too old by now.
func (s *Service) restore(stream restoreStream, now state.Meta, commands []*commandpb.Restore) error {
	ctx := stream.Context()
	id := ids.At(now.Time)
	info := call.From(ctx)
	for n, part := range commands {
		partCall := &call.Info{RequestID: ids.Derive(id, n), TokenID: info.TokenID}
		_, err := s.cfg.State.Write(call.With(ctx, partCall), &commandpb.Command_Restore{Restore: part})
		if err != nil && n > 0 {
			return errs.New(errs.KindOf(err),
				"%d of %d parts are restored, run the command again: %w", n, len(commands), err)
		}
		if err != nil {
			return err
		}
		info.Observe(partCall.Observed())
	}
	return nil
}

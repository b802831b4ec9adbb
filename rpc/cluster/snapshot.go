package cluster

import (
	"bufio"

	"waypoint/api/clusterpb"
	"waypoint/errs"
)

const (
	// maxArchives bounds the archives that are sent at the same time: each keeps an old
	// version of the state in memory until its client has received it.
	maxArchives = 2
	// archiveChunk is the size of a message with a part of an archive, in bytes.
	archiveChunk = 64 << 10
)

// SaveSnapshot sends an archive of the state. Followers can send one too.
func (s *Service) SaveSnapshot(_ *clusterpb.SaveSnapshotRequest, stream clusterpb.Cluster_SaveSnapshotServer) error {
	if _, err := s.cfg.State.Read(stream.Context()); err != nil {
		return err
	}
	select {
	case s.archives <- struct{}{}:
		defer func() { <-s.archives }()
	default:
		return errs.New(errs.Exhausted,
			"this node is sending %d snapshots already: wait until one is complete", maxArchives)
	}
	out := bufio.NewWriterSize(archiveStream{stream}, archiveChunk)
	if err := s.cfg.Archive(out); err != nil {
		return err
	}
	return out.Flush()
}

// archiveStream sends what is written.
type archiveStream struct {
	stream clusterpb.Cluster_SaveSnapshotServer
}

// Write implements io.Writer.
func (a archiveStream) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n := min(len(rest), archiveChunk)
		if err := a.stream.Send(&clusterpb.SaveSnapshotResponse{Data: rest[:n]}); err != nil {
			return len(p) - len(rest), err
		}
		rest = rest[n:]
	}
	return len(p), nil
}

package upload

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"waypoint/api/clusterpb"
	"waypoint/api/uploadpb"
	"waypoint/errs"
	"waypoint/internal/upload"
	"waypoint/internal/upload/store"
)

// others returns the other nodes, with the drained nodes last. The order is the same each time, because the
// node that comes first has earlier versions of the same folders.
func (s *Service) others() []*clusterpb.Node {
	isSelf := func(n *clusterpb.Node) bool { return n.GetId() == s.cfg.NodeID }
	nodes := slices.DeleteFunc(slices.Clone(s.cfg.State.Read().Nodes()), isSelf)
	rank := func(n *clusterpb.Node) int {
		switch {
		case n.GetDrainedAt() != nil:
			return 2
		case n.GetId() < s.cfg.NodeID:
			return 1
		}
		return 0
	}
	slices.SortFunc(nodes, func(a, b *clusterpb.Node) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.GetId(), b.GetId()))
	})
	return nodes
}

func (s *Service) client(node *clusterpb.Node) (uploadpb.UploadServiceClient, error) {
	conn, err := s.cfg.Peer(node.GetId())
	if err != nil {
		return nil, err
	}
	return uploadpb.NewUploadServiceClient(conn), nil
}

// copy copies a folder to the first other node that takes it. If none does, the job can still
// run as long as this node does.
func (s *Service) copy(ctx context.Context, id string) {
	for _, node := range s.others() {
		err := s.copyTo(ctx, node, id)
		if err == nil {
			return
		}
		s.cfg.Logger.Warn("cannot copy an upload to another node", "node", node.GetName(), "error", err)
	}
}

func (s *Service) copyTo(ctx context.Context, node *clusterpb.Node, id string) error {
	client, err := s.client(node)
	if err != nil {
		return err
	}
	archive, err := s.cfg.Folders.Open(id)
	if err != nil {
		return err
	}
	defer archive.Close()
	_, err = upload.Put(ctx, client, upload.Folder{Files: archive.Files, Open: archive.Open})
	return err
}

func sendArchive(archive *store.Archive, send func(*uploadpb.GetResponse) error) error {
	err := upload.SendManifest(archive.Files, func(files []*uploadpb.File, complete bool) error {
		return send(&uploadpb.GetResponse{Files: files, Complete: complete})
	})
	if err != nil {
		return err
	}
	w, err := upload.NewWriter(func(zstd []byte) error { return send(&uploadpb.GetResponse{Zstd: zstd}) })
	if err != nil {
		return err
	}
	if _, err := io.Copy(w, archive.Contents()); err != nil {
		return err
	}
	return w.Flush()
}

// forward sends a folder that another node has. If no node has it, forward returns the error missing.
func (s *Service) forward(
	ctx context.Context, req *uploadpb.GetRequest, send func(*uploadpb.GetResponse) error, missing error,
) error {
	for _, node := range s.others() {
		found, err := s.forwardFrom(ctx, node, req, send)
		if found {
			return err
		}
		if !errs.Is(err, errs.NotFound) {
			missing = errs.New(errs.Unavailable,
				"the folder that was sent for this job may be on node %s, which does not respond: %w",
				node.GetName(), err)
		}
	}
	return missing
}

func (s *Service) forwardFrom(
	ctx context.Context, node *clusterpb.Node, req *uploadpb.GetRequest, send func(*uploadpb.GetResponse) error,
) (found bool, err error) {
	client, err := s.client(node)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	from, err := client.Get(ctx, req)
	if err != nil {
		return false, errs.FromStatus(err)
	}
	for {
		part, err := from.Recv()
		if errors.Is(err, io.EOF) {
			return true, nil
		}
		if err != nil {
			return found, errs.FromStatus(err)
		}
		found = true
		if err := send(part); err != nil {
			return true, err
		}
	}
}

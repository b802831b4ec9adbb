package volume

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/call"
)

// GetStore returns the store of a volume's backups to a job that deploys. The store's key is included only if the job
// covers the app that has configured the backups.
func (s *Service) GetStore(ctx context.Context, req *volumepb.GetStoreRequest) (*volumepb.GetStoreResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	spec := tx.Job(call.From(ctx).Attempt.GetJobId()).GetSpec()
	if !spec.Deploys() {
		return nil, errs.New(errs.Invalid, "only a job that deploys can do this")
	}
	b := tx.Project(spec.GetProject()).BackupsOf(spec.GetWorkspace(), req.GetName())
	if b == nil {
		return &volumepb.GetStoreResponse{}, nil
	}
	if spec.GetApp() != "" && spec.GetApp() != b.GetApp().GetApp() {
		return &volumepb.GetStoreResponse{Store: b.GetSchedule().GetStore()}, nil // The key belongs to another app.
	}
	store, err := s.storeWithKey(b)
	return &volumepb.GetStoreResponse{Store: store}, err
}

// storeWithKey returns a copy of the store of the backups, with its key if it has one.
func (s *Service) storeWithKey(b *volumepb.Backups) (*backuppb.Store, error) {
	store := proto.CloneOf(b.GetSchedule().GetStore())
	if len(b.GetSealedKey()) == 0 {
		return store, nil
	}
	app := b.GetApp()
	aad := state.BackupKeyAAD(app.GetProject(), app.GetWorkspace(), b.GetSchedule().GetVolume())
	plain, err := s.cfg.Keyring.Open(b.GetSealedKey(), aad)
	if err == nil {
		err = proto.UnmarshalOptions{Merge: true}.Unmarshal(plain, store)
	}
	if err != nil {
		return nil, fmt.Errorf("decrypt the key for the store: %w", err)
	}
	return store, nil
}

package database

import (
	"context"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

// ReplaceDatabase records that a database takes the place of another one. The successor takes over the password
// along with the name, so that apps keep working, and the former database gets a new password.
func (s *Service) ReplaceDatabase(
	ctx context.Context, req *databasepb.ReplaceDatabaseRequest,
) (*databasepb.ReplaceDatabaseResponse, error) {
	if err := names.Check("database", req.GetFormerName()); err != nil {
		return nil, err
	}
	if req.GetFormerPassword() == "" {
		return nil, errs.New(errs.Invalid, "the former database needs a new password")
	}
	_, former, err := s.open(ctx, req.GetId())
	if err != nil {
		return nil, err
	}
	_, successor, err := s.open(ctx, req.GetWithId())
	if err != nil {
		return nil, err
	}
	successor.Password = former.GetPassword()
	former.Password = req.GetFormerPassword()
	replace := &commandpb.DatabaseReplace{
		Fence:      req.GetFence(),
		Id:         req.GetId(),
		WithId:     req.GetWithId(),
		FormerName: req.GetFormerName(),
	}
	replace.Sealed, err = s.seal(ctx, req.GetId(), former)
	if err != nil {
		return nil, err
	}
	replace.WithSealed, err = s.seal(ctx, req.GetWithId(), successor)
	if err != nil {
		return nil, err
	}
	if _, err := s.cfg.State.Write(ctx, &commandpb.Command_DatabaseReplace{DatabaseReplace: replace}); err != nil {
		return nil, err
	}
	return &databasepb.ReplaceDatabaseResponse{}, nil
}

// seal encrypts the secrets of the database with an ID.
func (s *Service) seal(ctx context.Context, id string, secrets *databasepb.Secrets) ([]byte, error) {
	plain, err := proto.MarshalOptions{Deterministic: true}.Marshal(secrets)
	if err != nil {
		return nil, err
	}
	return s.cfg.Keyring.Seal(plain, state.DatabaseAAD(id), call.From(ctx).RequestID)
}

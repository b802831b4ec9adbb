// Package database serves the records of databases, their secrets and their status. Runners create
// the members, and commands run in them through package exec.
package database

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/policypb"
	"waypoint/database"
	"waypoint/database/engines"
	"waypoint/database/members"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

// Keyring seals values for the state and opens them; internal/seal has one.
type Keyring interface {
	Seal(plaintext, aad []byte, salt string) ([]byte, error)
	Open(envelope, aad []byte) ([]byte, error)
}

// Config holds the dependencies of the service.
type Config struct {
	State   *call.State
	Keyring Keyring
	// Servers returns the addresses that entrypoints may use, at least one.
	Servers func() []string
	// Lock returns how members reach the lock.
	Lock func(*state.Tx) database.Lock
	Now  func() time.Time // the cluster's time
}

// Service answers for package waypoint.database.
type Service struct {
	databasepb.UnimplementedDatabaseServiceServer
	cfg Config
}

// New returns the service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Register adds the service to a server.
func (s *Service) Register(r grpc.ServiceRegistrar) { databasepb.RegisterDatabaseServiceServer(r, s) }

// ListDatabases returns the status of the matching databases.
func (s *Service) ListDatabases(ctx context.Context, req *databasepb.ListDatabasesRequest) (*databasepb.ListDatabasesResponse, error) {
	ref, err := names.Filter(req.GetApp())
	if err != nil {
		return nil, err
	}
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	answer, now := &databasepb.ListDatabasesResponse{}, s.cfg.Now()
	answer.Databases, answer.NextPageToken, err = call.Page(req, tx.Databases(ref), func(db *databasepb.Database) *databasepb.Status {
		return members.Status(tx, db, now)
	})
	return answer, err
}

// GetSecrets returns all secrets of a database.
func (s *Service) GetSecrets(ctx context.Context, req *databasepb.GetSecretsRequest) (*databasepb.GetSecretsResponse, error) {
	db, secrets, err := s.open(ctx, req.GetId())
	if err == nil { // a job for one app sees the database too
		err = call.From(ctx).Scope.Check(policypb.Right_RIGHT_EXEC, state.ObjectOf(db))
	}
	if err != nil {
		return nil, err
	}
	return &databasepb.GetSecretsResponse{Secrets: secrets}, nil
}

// GetURL returns what apps connect to.
func (s *Service) GetURL(ctx context.Context, req *databasepb.GetURLRequest) (*databasepb.GetURLResponse, error) {
	db, secrets, err := s.open(ctx, req.GetId())
	if err != nil {
		return nil, err
	}
	engine, err := engines.Find(db.GetSpec().GetEngine())
	if err != nil {
		return nil, err
	}
	return &databasepb.GetURLResponse{Url: engine.URL(secrets, database.Addr(engine, db), false)}, nil
}

// open returns a database that the caller sees, and its secrets.
func (s *Service) open(ctx context.Context, id string) (*databasepb.Database, *databasepb.Secrets, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, nil, err
	}
	db := tx.Database(id)
	if db == nil {
		return nil, nil, errs.New(errs.NotFound, "there is no database %q: see \"waypoint database status\"", names.Short(id))
	}
	secrets, err := members.Secrets(db, s.cfg.Keyring.Open)
	return db, secrets, err
}

// RequestBackup asks for a backup or a restore test.
func (s *Service) RequestBackup(ctx context.Context, req *databasepb.RequestBackupRequest) (*databasepb.RequestBackupResponse, error) {
	rows, err := s.cfg.State.Write(ctx, &commandpb.Command_DatabaseRequest{DatabaseRequest: &commandpb.DatabaseRequest{Id: req.GetId(), Test: req.GetTest()}})
	if err != nil {
		return nil, err
	}
	return &databasepb.RequestBackupResponse{Backups: rows.GetDatabaseBackups()}, nil
}

// ReportContainer revokes the lease of the member that ran as a task. Only the managers of the swarm and the task's own
// machine know its ID.
func (s *Service) ReportContainer(ctx context.Context, req *databasepb.ReportContainerRequest) (*databasepb.ReportContainerResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	db, deployment := tx.Database(req.GetId()), tx.Deployment(req.GetId())
	observed, _ := members.Observe(tx, db)
	for _, member := range observed {
		if req.GetTask() != "" && member.Task == req.GetTask() {
			release := &commandpb.DatabaseRelease{Id: db.GetId(), Lease: member.Lease}
			if _, err := s.cfg.State.Write(ctx, &commandpb.Command_DatabaseRelease{DatabaseRelease: release}); err != nil {
				return nil, err
			}
			break
		}
	}
	// A database that the cluster does not know keeps its data: the servers may have been restored or replaced.
	return &databasepb.ReportContainerResponse{Destroyed: db.GetState() == databasepb.State_STATE_DESTROYING ||
		deployment.GetDatabase() && deployment.GetStatus() == deploymentpb.Status_STATUS_DESTROYED}, nil
}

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
	"waypoint/internal/access"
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
func (s *Service) ListDatabases(
	ctx context.Context, req *databasepb.ListDatabasesRequest,
) (*databasepb.ListDatabasesResponse, error) {
	ref, err := names.Filter(req.GetApp())
	if err != nil {
		return nil, err
	}
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	answer := &databasepb.ListDatabasesResponse{}
	now := s.cfg.Now()
	status := func(db *databasepb.Database) *databasepb.Status { return members.Status(tx, db, now) }
	answer.Databases, answer.NextPageToken, err = call.Page(req, tx.Databases(ref), status)
	if err != nil || commandpb.JobOf(call.From(ctx).TokenID) == nil {
		return answer, err
	}

	// A job sees only its own project, and learns no more of the others than how many members each machine has.
	everything, err := s.cfg.State.Read(call.With(ctx, &call.Info{Scope: access.Everything(), Stale: true}))
	if err != nil {
		return nil, err
	}
	answer.Hosts = members.Hosts(everything, now)
	return answer, nil
}

// GetSecrets returns all secrets of a database.
func (s *Service) GetSecrets(
	ctx context.Context, req *databasepb.GetSecretsRequest,
) (*databasepb.GetSecretsResponse, error) {
	db, secrets, err := s.open(ctx, req.GetId())
	if err != nil {
		return nil, err
	}
	// Seeing the database is not enough, because a job for a single app sees it too.
	if err := call.From(ctx).Scope.Check(policypb.Right_RIGHT_EXEC, state.ObjectOf(db)); err != nil {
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
	return &databasepb.GetURLResponse{Url: engine.URL(db.GetSpec(), secrets, database.Addr(engine, db), false)}, nil
}

// open returns a database that the caller sees, and its secrets.
func (s *Service) open(ctx context.Context, id string) (*databasepb.Database, *databasepb.Secrets, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, nil, err
	}
	db := tx.Database(id)
	if db == nil {
		return nil, nil, errs.New(errs.NotFound,
			"there is no database %q: see \"waypoint database status\"", names.Short(id))
	}
	secrets, err := members.Secrets(db, s.cfg.Keyring.Open)
	return db, secrets, err
}

// RequestBackup asks for a backup or a restore test.
func (s *Service) RequestBackup(
	ctx context.Context, req *databasepb.RequestBackupRequest,
) (*databasepb.RequestBackupResponse, error) {
	command := &commandpb.Command_DatabaseRequest{
		DatabaseRequest: &commandpb.DatabaseRequest{Id: req.GetId(), Test: req.GetTest()},
	}
	rows, err := s.cfg.State.Write(ctx, command)
	if err != nil {
		return nil, err
	}
	return &databasepb.RequestBackupResponse{Backups: rows.GetDatabaseBackups()}, nil
}

// ReportContainer revokes the lease of the member that ran as a task of the swarm. Only the managers of the swarm and
// the task's own machine know the task's ID.
func (s *Service) ReportContainer(
	ctx context.Context, req *databasepb.ReportContainerRequest,
) (*databasepb.ReportContainerResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	db := tx.Database(req.GetId())
	deployment := tx.Deployment(req.GetId())
	observed, _ := members.Observe(tx, db)
	for _, member := range observed {
		if req.GetTask() != "" && member.Task == req.GetTask() {
			release := &commandpb.DatabaseRelease{Id: db.GetId(), Lease: member.Lease}
			command := &commandpb.Command_DatabaseRelease{DatabaseRelease: release}
			if _, err := s.cfg.State.Write(ctx, command); err != nil {
				return nil, err
			}
			break
		}
	}
	// A database that the cluster does not know keeps its data: the servers may have been restored or replaced.
	destroying := db.GetState() == databasepb.State_STATE_DESTROYING
	destroyed := deployment.GetDatabase() && deployment.GetStatus() == deploymentpb.Status_STATUS_DESTROYED

	// The old data of a replaced member is the last resort of a database that has lost its primary.
	isVacated := db.GetSpec().GetPlacement().IsVacated(tx.Token(call.From(ctx).TokenID).GetHost())
	isSurplus := isVacated && members.Status(tx, db, s.cfg.Now()).With(databasepb.Role_ROLE_PRIMARY) != nil
	return &databasepb.ReportContainerResponse{Destroyed: destroying || destroyed || isSurplus}, nil
}

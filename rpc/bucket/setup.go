package bucket

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/bucketpb"
	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/backup"
	"waypoint/internal/bucket"
	"waypoint/rpc/call"
)

const (
	// bucketVersion is the version of the node protocol from which all servers have a gateway.
	bucketVersion = 6
	// scheduleVersion is the version from which all servers know the bucket's schedule.
	scheduleVersion = 7
	// tryTimeout limits all requests with which Setup tries a store.
	tryTimeout = 20 * time.Second
)

// Setup tries a store, and makes it the cluster's bucket.
func (s *Service) Setup(ctx context.Context, req *bucketpb.SetupRequest) (*bucketpb.SetupResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.checkSetup(tx, req); err != nil {
		return nil, err
	}
	secrets, err := s.keepIdentity(tx.Bucket(), req.GetSecrets())
	if err != nil {
		return nil, err
	}
	trying, cancel := context.WithTimeoutCause(ctx, tryTimeout, fmt.Errorf("no answer within %s", tryTimeout))
	defer cancel()
	folder, err := chooseFolder(trying, tx.Bucket(), req)
	if err != nil {
		return nil, err
	}
	client, err := bucket.New(req.GetStore(), secrets, folder)
	if err != nil {
		return nil, err
	}
	if err := client.Try(trying); err != nil {
		return nil, unusable(err)
	}
	versioning := client.Versioning(trying)

	settings := &bucketpb.Settings{Store: req.GetStore().Public(), Folder: folder, Recipient: client.Recipient()}
	if err := s.record(ctx, settings, secrets); err != nil {
		return nil, err
	}
	recorded, err := s.Get(ctx, &bucketpb.GetRequest{})
	return &bucketpb.SetupResponse{Settings: recorded.GetSettings(), Versioning: versioning}, err
}

func (s *Service) checkSetup(tx *state.Tx, req *bucketpb.SetupRequest) error {
	gatewayAddr, _ := s.cfg.Access.Gateway(tx)
	switch {
	case tx.Meta().NodeVersion < bucketVersion:
		return errs.New(errs.Unimplemented,
			`the cluster's bucket needs release 0.4 on all servers: see "waypoint operator upgrade check"`)
	case gatewayAddr == "":
		return errNoGateway()
	case tx.Bucket().Trial():
		return errs.New(errs.Conflict, "this cluster is a trial, which makes no backups: restore again without -trial")
	case req.GetSecrets().GetAccessKeyId() == "" || req.GetSecrets().GetSecretAccessKey() == "":
		return errs.New(errs.Invalid, "the store needs a key")
	}
	return backup.CheckStore(req.GetStore())
}

// keepIdentity returns the given secrets with the cluster's identity if it has one, so that recovery files stay valid.
func (s *Service) keepIdentity(old *bucketpb.Settings, given *bucketpb.Secrets) (*bucketpb.Secrets, error) {
	if old == nil {
		return given, nil
	}
	secrets, err := openSecrets(s.cfg.Access.Keyring, old)
	if err != nil {
		return nil, err
	}
	secrets.AccessKeyId = given.GetAccessKeyId()
	secrets.SecretAccessKey = given.GetSecretAccessKey()
	return secrets, nil
}

// chooseFolder returns the cluster's folder if the store has the backups so far, and otherwise a new one. It asks the
// store, because another endpoint may lead to the same bucket, and the same endpoint to an emptied one.
func chooseFolder(ctx context.Context, old *bucketpb.Settings, req *bucketpb.SetupRequest) (string, error) {
	reader, err := bucket.New(req.GetStore(), req.GetSecrets(), "")
	if err != nil {
		return "", err
	}
	folders, err := reader.Folders(ctx, "")
	if err != nil {
		return "", unusable(err)
	}
	location := req.GetStore().Location()
	hasBackups := location == old.Location() && slices.ContainsFunc(folders, old.HasFolder)
	switch {
	case old == nil || req.GetStartOver():
		return call.ID(ctx, 0), nil
	case hasBackups:
		return old.GetFolder(), nil
	}
	return "", errs.New(errs.Conflict, "%s at %s lacks the backups that the cluster has made to %s at %s: "+
		"correct the place, or add -start-over to forget those backups and begin anew",
		location, req.GetStore().GetEndpoint(), old.Location(), old.GetStore().GetEndpoint())
}

// unusable gives a store's error a kind after which clients do not try other servers.
func unusable(err error) error {
	return errs.New(errs.Invalid, "the servers cannot use the store: %w", err)
}

func (s *Service) record(ctx context.Context, settings *bucketpb.Settings, secrets *bucketpb.Secrets) error {
	plain, err := proto.MarshalOptions{Deterministic: true}.Marshal(secrets)
	if err != nil {
		return err
	}
	settings.SealedSecrets, err = s.cfg.Access.Keyring.Seal(plain, state.BucketAAD(), call.From(ctx).RequestID)
	if err != nil {
		return err
	}
	_, err = s.cfg.State.Write(ctx, &commandpb.Command_BucketSet{BucketSet: &commandpb.BucketSet{Settings: settings}})
	return err
}

// SetSchedule changes how often backups are made, or how long they are kept at least.
func (s *Service) SetSchedule(ctx context.Context, req *bucketpb.Schedule) (*bucketpb.GetResponse, error) {
	if err := backup.CheckSchedule(req); err != nil {
		return nil, err
	}
	if s.cfg.State.ReadLocal(ctx).Meta().NodeVersion < scheduleVersion {
		return nil, errs.New(errs.Unimplemented, `this needs release 0.5 on all servers: see "waypoint operator upgrade check"`)
	}
	if _, err := s.cfg.State.Write(ctx, &commandpb.Command_BucketSet{BucketSet: &commandpb.BucketSet{Schedule: req}}); err != nil {
		return nil, err
	}
	return s.Get(ctx, &bucketpb.GetRequest{})
}

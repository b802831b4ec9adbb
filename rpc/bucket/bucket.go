// Package bucket serves the settings of the cluster's bucket, and opens that bucket for the other parts of a server.
// It must not know what is backed up, nor when.
package bucket

import (
	"context"

	"google.golang.org/grpc"

	"waypoint/api/bucketpb"
	"waypoint/rpc/call"
)

// Keyring seals and opens the bucket's secrets.
type Keyring interface {
	Seal(plaintext, aad []byte, salt string) ([]byte, error)
	Open(envelope, aad []byte) ([]byte, error)
}

// Config holds the dependencies of the service.
type Config struct {
	State  *call.State
	Access *Access
}

// Service answers for waypoint.bucket.BucketService.
type Service struct {
	bucketpb.UnimplementedBucketServiceServer
	cfg Config
}

// New returns the service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Register adds the service to a server.
func (s *Service) Register(r grpc.ServiceRegistrar) { bucketpb.RegisterBucketServiceServer(r, s) }

// Get returns the settings without their secrets.
func (s *Service) Get(ctx context.Context, _ *bucketpb.GetRequest) (*bucketpb.GetResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	settings := tx.Bucket().Public()
	if settings != nil && !call.From(ctx).Scope.All() {
		// These fields can name other projects.
		settings.Manifests = nil
		if audit := settings.GetAudit(); audit != nil {
			audit.Failure = nil
		}
		if restore := settings.GetRestore(); restore != nil {
			restore.Sites = nil
		}
	}
	return &bucketpb.GetResponse{Settings: settings}, nil
}

// GetRecovery returns the content of the recovery file.
func (s *Service) GetRecovery(
	ctx context.Context, _ *bucketpb.GetRecoveryRequest,
) (*bucketpb.GetRecoveryResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	secrets, err := openSecrets(s.cfg.Access.Keyring, tx.Bucket())
	if err != nil {
		return nil, err
	}
	return &bucketpb.GetRecoveryResponse{Settings: tx.Bucket().Public(), Secrets: secrets}, nil
}

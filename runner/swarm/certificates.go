package swarm

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/pace"
	"waypoint/runner/engine"
)

// Docker renews the certificate of a node when a fifth to a half of its 90 days is left. So a node that was off for 18 days
// can have an expired one, which locks it out of the swarm for good.

const (
	dockerCertificateLife = 90 * 24 * time.Hour
	certificateLife       = 10 * 365 * 24 * time.Hour // The swarm's authority lasts 20 years.
)

// hasShortCertificates reports whether a swarm has Docker's defaults. An operator's own authority or lifetime stays.
func hasShortCertificates(s swarm.Swarm) bool {
	block, _ := pem.Decode([]byte(s.TLSInfo.TrustRoot))
	if block == nil || s.RootRotationInProgress {
		return false
	}
	root, err := x509.ParseCertificate(block.Bytes)
	isDockers := err == nil && root.Subject.CommonName == "swarm-ca" && len(s.Spec.CAConfig.ExternalCAs) == 0
	return isDockers && s.Spec.CAConfig.NodeCertExpiry == dockerCertificateLife
}

// LengthenCertificates gives all nodes certificates that last for years, and waits until they have them. Only a rotation of
// the authority replaces them at once. That also changes the tokens with which nodes join.
func (Docker) LengthenCertificates(ctx context.Context) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	found, err := e.SwarmInspect(ctx, client.SwarmInspectOptions{})
	if err != nil {
		return errs.New(errs.Unavailable, "inspect the swarm: %w", err)
	}
	spec := found.Swarm.Spec
	spec.CAConfig.NodeCertExpiry = certificateLife
	spec.CAConfig.ForceRotate++
	if _, err := e.SwarmUpdate(ctx, client.SwarmUpdateOptions{Version: found.Swarm.Version, Spec: spec}); err != nil {
		return errs.New(errs.Unavailable, "lengthen the certificates of the swarm: %w", err)
	}
	for range pace.Attempts(ctx, roleInterval) {
		found, err = e.SwarmInspect(ctx, client.SwarmInspectOptions{})
		if err == nil && !found.Swarm.RootRotationInProgress {
			return nil
		}
	}
	return errs.New(errs.Deadline, `not all nodes of the swarm have got their new certificates yet: see "docker node ls"`)
}

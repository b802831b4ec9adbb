//go:build !linux

package mesh

import (
	"errors"

	"github.com/hashicorp/go-hclog"
)

// Link is the mesh's interface, which only Linux can have.
type Link struct{}

// New returns a Link.
func New(hclog.Logger) *Link { return &Link{} }

// Apply fails.
func (*Link) Apply(Key, Config) (Status, error) { return Status{}, errors.New("the mesh needs Linux") }

// Remove does nothing.
func (*Link) Remove() error { return nil }

// Close does nothing.
func (*Link) Close() {}

//go:build !linux

package sendstream

import (
	"errors"
	"fmt"
)

type applier struct{}

func errNeedsLinux() error {
	return fmt.Errorf("changes of a volume can be applied only on Linux: %w", errors.ErrUnsupported)
}

func newApplier(string, *Checker, Options) (*applier, error) { return nil, errNeedsLinux() }
func (*applier) save(Command) error                          { return errNeedsLinux() }
func (*applier) apply(Command) error                         { return errNeedsLinux() }
func (*applier) close() error                                { return errNeedsLinux() }

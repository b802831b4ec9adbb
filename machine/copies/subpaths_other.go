//go:build !linux

package copies

import (
	"errors"
	"os"
)

func openWithoutLinks(_, _ string) (*os.File, error) { return nil, errors.ErrUnsupported }

func bindMount(*os.File, string) error { return errors.ErrUnsupported }

func unmount(string) error { return errors.ErrUnsupported }

//go:build !linux

package guard

import "errors"

type port struct{}

func newPorts() ([]port, error) { return nil, errors.ErrUnsupported }

func assignGroups([]port, containers) error { return errors.ErrUnsupported }

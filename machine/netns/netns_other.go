//go:build !linux

package netns

import "errors"

// Do fails, because only Linux has network namespaces.
func Do(string, func() error) error { return errors.ErrUnsupported }

//go:build !linux

package docker

import "errors"

func limitFileSize(int, uint64) error { return errors.ErrUnsupported }

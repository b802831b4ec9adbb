//go:build !linux

package deadconn

import "errors"

func listSockets(string) ([]socket, error) { return nil, errors.ErrUnsupported }

func destroy(string, socket) error { return errors.ErrUnsupported }

func disconnect(string, []socket) error { return errors.ErrUnsupported }

func enableKeepalive(string, []socket, Timing) error { return errors.ErrUnsupported }

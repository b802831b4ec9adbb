package machine

import (
	"context"
	"errors"
	"os"
	"syscall"

	"waypoint/internal/pace"
	"waypoint/internal/writable"
	"waypoint/machine/limits"
)

const engineSocket = "/var/run/docker.sock"

// serveLayers lets the runner look for data that containers have outside of their volumes.
func (s *Service) serveLayers(ctx context.Context) error {
	if !limits.IsOwnMachine() {
		return nil
	}

	for range pace.Attempts(ctx, repairInterval) {
		// The service starts before Docker, whose socket tells who may read containers.
		info, err := os.Stat(engineSocket)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err == nil {
			err = serveLayersTo(ctx, int(info.Sys().(*syscall.Stat_t).Gid))
		}
		if ctx.Err() == nil {
			s.cfg.Logger.Warn("the runner cannot look for data outside of volumes; retrying", "error", err)
		}
	}
	return ctx.Err()
}

func serveLayersTo(ctx context.Context, group int) error {
	listener, err := writable.Listen(writable.Socket, group)
	if err != nil {
		return err
	}
	return writable.Serve(ctx, listener)
}

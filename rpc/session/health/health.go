// Package health checks whether instances can serve: by a connection to their port, a
// request, or a command that runs in them.
//
// It must not know when instances are checked, nor what follows from the result.
package health

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/fsm/state"
	"waypoint/rpc/session/exec"
	"waypoint/rpc/session/instance"
	"waypoint/rpc/session/tunnel"
)

// Checker checks instances of any node.
type Checker struct {
	Store *state.Store // has the names of apps
	// Connect connects to a port of an instance, see tunnel.Tunnels.
	Connect func(ctx context.Context, instance *deploymentpb.Instance, port uint32) (net.Conn, error)
	// Run runs a command in an instance, see exec.Commands.
	Run func(ctx context.Context, instanceID string, argv []string, limit time.Duration) (*exec.Result, error)

	accepted acceptedHosts
}

// Check makes the health check of the service, or without one connects to the app's port.
// It returns nil if the instance has passed, an *instance.NotReadyError if it has not, and
// any other error if the check could not be made.
func (c *Checker) Check(ctx context.Context, i *deploymentpb.Instance, service *deploymentpb.Service) error {
	check := service.GetHealth()
	if len(check.GetCommand()) > 0 {
		return c.run(ctx, i, check)
	}
	if check.GetHttp() != "" {
		return c.request(ctx, i, check)
	}
	conn, err := c.connect(ctx, i)
	if err == nil {
		conn.Close()
	}
	return err
}

func (c *Checker) connect(ctx context.Context, i *deploymentpb.Instance) (net.Conn, error) {
	conn, err := c.Connect(ctx, i, 0)
	var refused *tunnel.RefusedError
	if errors.As(err, &refused) {
		return nil, notReady("%s", refused.Reason)
	}
	return conn, err
}

func notReady(format string, args ...any) error {
	return &instance.NotReadyError{Reason: fmt.Sprintf(format, args...)}
}

func silent(format string, args ...any) error {
	return &instance.NotReadyError{Reason: fmt.Sprintf(format, args...), IsSilent: true}
}

// run runs the command of a check.
func (c *Checker) run(ctx context.Context, i *deploymentpb.Instance, check *deploymentpb.HealthCheck) error {
	name := check.GetCommand()[0]
	result, err := c.Run(ctx, i.GetId(), check.GetCommand(), check.Limit())
	switch {
	case err != nil:
		return err
	case result.Refused != "":
		return notReady("%s: %s", name, result.Refused)
	case result.Late:
		return silent("%s: did not end within %s", name, check.Limit())
	case result.ExitCode != 0:
		return notReady("%s: exit code %d", name, result.ExitCode)
	}
	return nil
}

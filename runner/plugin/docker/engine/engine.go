package engine

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"strings"
	"sync"
	"syscall"

	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// Engine is a connection to a Docker engine.
type Engine struct {
	*client.Client
	Endpoint Endpoint
	Images   ImageStore
	Managers Managers
}

// Connect connects to the engine that the Docker CLI would use.
func Connect(ctx context.Context) (*Engine, error) {
	at, err := findEndpoint()
	if err != nil {
		return nil, err
	}
	c, err := at.client()
	if err != nil {
		return nil, errs.New(errs.Invalid, "use the Docker engine at %s: %w", at.Host, err)
	}
	if _, err := c.Ping(ctx, client.PingOptions{NegotiateAPIVersion: true}); err != nil {
		c.Close()
		if ctx.Err() != nil {
			return nil, errs.New(errs.Canceled, "connect to the Docker engine: %w", context.Cause(ctx))
		}
		return nil, unreachable(ctx, at.Host, err)
	}
	return &Engine{c, at, ImageStore{c}, Managers{c}}, nil
}

// Settings returns the settings and the state of the engine.
func (e *Engine) Settings(ctx context.Context) (*system.Info, error) {
	found, err := e.Info(ctx, client.InfoOptions{})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "ask the Docker engine for its settings: %w", err)
	}
	return &found.Info, nil
}

// unreachable says why there is no connection to an engine, and what to do.
func unreachable(ctx context.Context, host string, err error) error {
	path, local := strings.CutPrefix(host, "unix://")
	if !local {
		return errs.New(errs.Unavailable, "%w; check DOCKER_HOST and the Docker CLI's context", err)
	}
	remedy := "start it (sudo systemctl start docker), or set DOCKER_HOST if it listens elsewhere"
	conn, derr := net.Dial("unix", path)
	switch other := otherSocket(); {
	case derr != nil && other != "" && other != path && host == client.DefaultDockerHost:
		remedy = "to use the engine that this machine has at another socket, set DOCKER_HOST=unix://" + other
	case errors.Is(derr, fs.ErrPermission):
		remedy = "add your user to the group that owns the socket (sudo usermod -aG docker $USER) and log in again"
	case errors.Is(derr, fs.ErrNotExist):
		remedy = "install Docker (https://docs.docker.com/engine/install/), " + remedy
	case derr == nil:
		conn.Close()
	}
	if errno := syscall.Errno(0); errors.As(derr, &errno) {
		err = errno // without the path, which the message has already
	}
	return errs.New(errs.Unavailable, "cannot connect to the Docker engine at %s: %w; %s", host, err, plugin.Remedy(ctx, remedy))
}

// Each calls fn for all items at a time and returns all errors.
func Each[T any](items []T, fn func(T) error) error {
	failures := make([]error, len(items))
	var calls sync.WaitGroup
	for i, item := range items {
		calls.Go(func() { failures[i] = fn(item) })
	}
	calls.Wait()
	return errors.Join(failures...)
}

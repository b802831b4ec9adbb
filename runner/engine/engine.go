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

// Engine is a connection to a Docker engine. It has all calls of Docker's client too.
type Engine struct {
	*client.Client
	Endpoint Endpoint
	Images   ImageStore
	Managers Managers
}

// Connect connects to the engine that the Docker CLI would use. The caller closes the connection.
func Connect(ctx context.Context) (*Engine, error) {
	endpoint, err := findEndpoint()
	if err != nil {
		return nil, err
	}
	api, err := endpoint.client()
	if err != nil {
		return nil, errs.New(errs.Invalid, "use the Docker engine at %s: %w", endpoint.Host, err)
	}
	if _, err := api.Ping(ctx, client.PingOptions{NegotiateAPIVersion: true}); err != nil {
		api.Close()
		if ctx.Err() != nil {
			return nil, errs.New(errs.Canceled, "connect to the Docker engine: %w", context.Cause(ctx))
		}
		return nil, unreachable(ctx, endpoint.Host, err)
	}
	return &Engine{Client: api, Endpoint: endpoint, Images: ImageStore{api}, Managers: Managers{api}}, nil
}

// Settings returns the settings and the state of the engine.
func (e *Engine) Settings(ctx context.Context) (*system.Info, error) {
	found, err := e.Info(ctx, client.InfoOptions{})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "ask the Docker engine for its settings: %w", err)
	}
	return &found.Info, nil
}

// unreachable returns an error that says why there is no connection to an engine, and what to do.
func unreachable(ctx context.Context, host string, err error) error {
	path, isSocket := strings.CutPrefix(host, "unix://")
	if !isSocket {
		return errs.New(errs.Unavailable, "%w; check DOCKER_HOST and the Docker CLI's context", err)
	}
	// The client's error does not show the cause reliably, so the socket is dialed once more.
	conn, dialErr := net.Dial("unix", path)
	other := otherSocket()
	hasOtherEngine := other != "" && other != path && host == client.DefaultDockerHost
	remedy := "start it (sudo systemctl start docker), or set DOCKER_HOST if it listens elsewhere"
	switch {
	case dialErr == nil:
		conn.Close()
	case hasOtherEngine:
		remedy = "to use the engine that this machine has at another socket, set DOCKER_HOST=unix://" + other
	case errors.Is(dialErr, fs.ErrPermission):
		remedy = "add your user to the group that owns the socket (sudo usermod -aG docker $USER) and log in again"
	case errors.Is(dialErr, fs.ErrNotExist):
		remedy = "install Docker (https://docs.docker.com/engine/install/), " + remedy
	}
	if errno, ok := errors.AsType[syscall.Errno](dialErr); ok {
		err = errno // The message has the path already.
	}
	return errs.New(errs.Unavailable, "cannot connect to the Docker engine at %s: %w; %s",
		host, err, plugin.Remedy(ctx, remedy))
}

// Each calls fn for all items concurrently, and joins the errors. Stopping a container can take half a minute, so
// several containers are not stopped one after the other.
func Each[T any](items []T, fn func(T) error) error {
	failures := make([]error, len(items))
	var calls sync.WaitGroup
	for i, item := range items {
		calls.Go(func() { failures[i] = fn(item) })
	}
	calls.Wait()
	return errors.Join(failures...)
}

// MachineName returns the name of the engine's machine, "" if the engine does not answer.
func (e *Engine) MachineName(ctx context.Context) string {
	settings, err := e.Settings(ctx)
	if err != nil {
		return ""
	}
	return settings.Name
}

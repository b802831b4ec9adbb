// Package relay passes connections on. Its sockets let containers with a network of their own reach servers that
// listen only on the loopback of their machine: a container in the machine's network has a Unix socket for each
// server, in a directory that they share.
//
// It must not know what is sent. Connections to servers stay encrypted.
package relay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"waypoint/internal/backoff"
	"waypoint/internal/serverlist"
	"waypoint/internal/splice"
	"waypoint/internal/task"
)

// listInterval is the time between two readings of the file with more servers.
const listInterval = time.Second

// Run serves a socket in dir for each server (host:port) until ctx ends. Unless listFile is "", the servers that appear
// in that file get sockets too.
func Run(ctx context.Context, dir string, servers []string, listFile string) error {
	var serving task.WaitGroup
	defer serving.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	served := map[string]bool{}
	open := func(addr string) error {
		if served[addr] {
			return nil
		}
		path := filepath.Join(dir, addr)
		_ = os.Remove(path) // the socket of the last run
		listener, err := net.Listen("unix", path)
		if err != nil {
			return err
		}
		served[addr] = true
		serving.Go(func() { Serve(ctx, listener, tcpDialer(addr)) })
		return os.Chmod(path, 0o666) // instances run as any user
	}
	for _, addr := range servers {
		if err := open(addr); err != nil {
			return fmt.Errorf("relay to %s: %w", addr, err)
		}
	}
	for listFile != "" && ctx.Err() == nil {
		for _, addr := range serverlist.Read(listFile) {
			_ = open(addr) // A failure must not end the connections to the other servers.
		}
		_ = task.Sleep(ctx, listInterval) // If ctx ends, so does the loop.
	}
	<-ctx.Done()
	return nil
}

func tcpDialer(addr string) func(context.Context) (splice.Conn, error) {
	return func(ctx context.Context) (splice.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		return conn.(*net.TCPConn), nil
	}
}

// Dialer returns a function that connects to a server through its socket in dir.
func Dialer(dir string) func(ctx context.Context, addr string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(dir, filepath.Base(addr)))
	}
}

// Serve joins each connection of a TCP or Unix listener with one that dial opens. It closes them all, and returns, when
// ctx ends or the listener is closed.
func Serve(ctx context.Context, listener net.Listener, dial func(context.Context) (splice.Conn, error)) {
	var open task.WaitGroup
	defer open.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { listener.Close() })
	for pause := backoff.New(10*time.Millisecond, time.Second); ; {
		conn, err := listener.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) || pause.Wait(ctx) != nil {
				return
			}
			continue // too many files are open
		}
		open.Go(func() {
			defer conn.Close()
			other, err := dial(ctx)
			if err != nil {
				return
			}
			defer context.AfterFunc(ctx, func() {
				conn.Close()
				other.Close()
			})()
			splice.Join(conn.(splice.Conn), other)
		})
	}
}

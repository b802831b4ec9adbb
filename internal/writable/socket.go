package writable

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"
)

// Socket is where the machine service lists layers. The file exists if that service has run in this boot.
const Socket = "/run/waypoint-layers.sock"

const (
	maxRequest  = 16 << 10
	callTimeout = 30 * time.Second
)

type response struct {
	Files []File
	Error string
}

// Listen opens the socket for root and one group. That must be Docker's, whose members can read any container anyway.
func Listen(socket string, group int) (net.Listener, error) {
	_ = os.Remove(socket) // An earlier process has left it.
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket, Net: "unix"})
	if err != nil {
		return nil, err
	}
	listener.SetUnlinkOnClose(false)

	if err := errors.Join(os.Chown(socket, -1, group), os.Chmod(socket, 0o660)); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	return listener, nil
}

// Serve answers one call after the other until ctx ends, and closes the listener.
func Serve(ctx context.Context, listener net.Listener) error {
	defer listener.Close()
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		answer(ctx, conn)
	}
}

func answer(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	var c Container
	var out response
	err := json.NewDecoder(io.LimitReader(conn, maxRequest)).Decode(&c)
	if err == nil {
		out.Files, err = Read(ctx, c)
	}
	if err != nil {
		out = response{Error: err.Error()}
	}
	_ = json.NewEncoder(conn).Encode(out) // The caller may have given up.
}

// Ask is like Read, through the socket.
func Ask(ctx context.Context, socket string, c Container) ([]File, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	var in response
	if err := json.NewEncoder(conn).Encode(c); err != nil {
		return nil, fmt.Errorf("ask the machine service: %w", err)
	}
	if err := json.NewDecoder(conn).Decode(&in); err != nil {
		return nil, fmt.Errorf("ask the machine service: %w", err)
	}
	if in.Error != "" {
		return nil, errors.New(in.Error)
	}
	return in.Files, nil
}

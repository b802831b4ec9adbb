package main

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"os/exec"
	"path/filepath"
	"time"

	"waypoint/test/harness"
)

const (
	// tlsCommand makes this binary a server that only does TLS handshakes.
	tlsCommand = "tls"
	// handshakesEach is the number of handshakes of each client.
	handshakesEach = 16
)

// serveTLS answers handshakes with the certificate in a node's data directory.
func serveTLS(addr, data string) error {
	cert, err := tls.LoadX509KeyPair(filepath.Join(data, "node.crt"), filepath.Join(data, "node.key"))
	if err != nil {
		return err
	}
	listener, err := tls.Listen("tcp", addr, &tls.Config{Certificates: []tls.Certificate{cert}, SessionTicketsDisabled: true})
	if err != nil {
		return err
	}
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer conn.Close()
			_, _ = io.Copy(io.Discard, conn) // the client reports errors
		}()
	}
}

// handshakeCost returns a server's CPU time for one bare TLS handshake, with as many
// clients at a time as a crowd has.
func handshakeCost(ctx context.Context, c *harness.Cluster) (time.Duration, error) {
	addrs, err := freeAddrs(1)
	if err != nil {
		return 0, err
	}
	server := exec.Command("/proc/self/exe", tlsCommand, addrs[0], c.Nodes[0].Data)
	stop, err := startServer(ctx, addrs[0], server)
	if err != nil {
		return 0, err
	}
	defer stop()
	dialer := tls.Dialer{Config: pinnedTLS(c.CA)}
	failed := parallel(joining, joining*handshakesEach, func(int) error {
		conn, err := dialer.DialContext(ctx, "tcp", addrs[0])
		if err == nil {
			conn.Close()
		}
		return err
	})
	used, err := harness.UsageOf(server.Process.Pid)
	return used.CPU / (joining * handshakesEach), errors.Join(failed, err)
}

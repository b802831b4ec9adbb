package main

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"os/exec"
	"path/filepath"
	"sync"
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
	callers, err := newCallers(c.CA, "")
	if err != nil {
		return 0, err
	}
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
	dialer := tls.Dialer{Config: callers.tls}
	var clients sync.WaitGroup
	failed := make([]error, joining)
	for i := range joining {
		clients.Go(func() {
			for range handshakesEach {
				conn, err := dialer.DialContext(ctx, "tcp", addrs[0])
				if err != nil {
					failed[i] = err
					return
				}
				conn.Close()
			}
		})
	}
	clients.Wait()
	used, err := harness.UsageOf(server.Process.Pid)
	return used.CPU / (joining * handshakesEach), errors.Join(append(failed, err)...)
}

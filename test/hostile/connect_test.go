package hostile

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"math/big"
	randv2 "math/rand/v2"
	"net"
	"net/url"
	"sync"
	"testing"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/versionpb"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// idleConnections is how many connections that send nothing are open at a time.
const idleConnections = 2000

// idle opens many connections that never begin the TLS handshake, then many that
// complete it and send nothing more.
func idle(t *testing.T, n *nodes) {
	before := n.usage()
	conns := dialMany(t, n.Addrs[target], idleConnections)
	defer closeAll(conns)
	n.connectNew(t)
	// The node keeps the newest 1,024 of them.
	if now := n.usage(); now.Files > before.Files+1024+moreFiles {
		t.Errorf("the nodes have %d open files, up from %d", now.Files, before.Files)
	}
	finished := make([]net.Conn, 100)
	each(8, len(finished), func(i int) {
		conn, err := tls.DialWithDialer(&net.Dialer{Timeout: 10 * time.Second}, "tcp", n.Addrs[target],
			&tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}})
		if err != nil {
			t.Errorf("TLS connection %d: %v", i, err)
			return
		}
		finished[i] = conn
	})
	defer closeAll(finished)
	n.connectNew(t)
	closeAll(conns)
	closeAll(finished)
	n.calm(t, before)
}

// connectNew checks that a new client can connect to each node.
func (n *nodes) connectNew(t *testing.T) {
	t.Helper()
	for _, addr := range n.Addrs {
		begin := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(patience))
		_, err := versionpb.NewVersionClient(n.dial(addr).Conn()).Get(ctx, &versionpb.GetRequest{})
		cancel()
		if err != nil {
			t.Errorf("a new client of %s fails after %s: %v", addr, time.Since(begin), err)
		}
	}
}

// each calls do for 0 to n-1, atOnce of them concurrently.
func each(atOnce, n int, do func(i int)) {
	var all sync.WaitGroup
	next := make(chan int)
	for range atOnce {
		all.Go(func() {
			for i := range next {
				do(i)
			}
		})
	}
	for i := range n {
		next <- i
	}
	close(next)
	all.Wait()
}

// dialMany opens that many TCP connections.
func dialMany(t *testing.T, addr string, count int) []net.Conn {
	conns := make([]net.Conn, count)
	each(64, count, func(i int) {
		var err error
		if conns[i], err = net.DialTimeout("tcp", addr, 10*time.Second); err != nil {
			t.Errorf("connection %d: %v", i, err)
		}
	})
	return conns
}

func closeAll(conns []net.Conn) {
	for i, conn := range conns {
		if conn != nil {
			conn.Close()
			conns[i] = nil
		}
	}
}

// otherProtocols uses protocols that the port does not serve. Each connection must
// be closed at once.
func otherProtocols(t *testing.T, n *nodes) {
	forged := forgedIdentity(t, n.ClusterID)
	secure := func(config *tls.Config, say string) func(net.Conn) {
		return func(conn net.Conn) {
			config.InsecureSkipVerify = true
			c := tls.Client(conn, config)
			if c.HandshakeContext(t.Context()) == nil {
				_, _ = io.WriteString(c, say)
			}
		}
	}
	plain := func(say string) func(net.Conn) {
		return func(conn net.Conn) { _, _ = io.WriteString(conn, say) }
	}
	const request = "GET / HTTP/1.1\r\nHost: x\r\n\r\n"
	for name, speak := range map[string]func(net.Conn){
		"HTTP without TLS":         plain(request),
		"HTTP/2 without TLS":       plain("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
		"SSH":                      plain("SSH-2.0-OpenSSH_9.0\r\n"),
		"noise":                    plain("\x16\x03\x01\xff\xff\x01" + string(make([]byte, 600))),
		"HTTP/1.1":                 secure(&tls.Config{NextProtos: []string{"http/1.1"}}, request),
		"no protocol":              secure(&tls.Config{}, request),
		"HTTP/1.1 instead of 2":    secure(&tls.Config{NextProtos: []string{"h2"}}, request),
		"TLS 1.2":                  secure(&tls.Config{NextProtos: []string{"h2"}, MaxVersion: tls.VersionTLS12}, ""),
		"Raft without certificate": secure(&tls.Config{NextProtos: []string{"waypoint-raft"}}, "\x00\x80"),
		"Raft with another CA":     secure(&tls.Config{NextProtos: []string{"waypoint-raft"}, Certificates: forged}, "\x00\x80"),
		"gRPC with another CA":     secure(&tls.Config{NextProtos: []string{"h2"}, Certificates: forged}, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
	} {
		conn, err := net.Dial("tcp", n.Addrs[target])
		must.NoError(t, err)
		conn.SetDeadline(time.Now().Add(wait.Scaled(patience)))
		speak(conn)
		_, err = io.Copy(io.Discard, conn)
		if timeout := net.Error(nil); errors.As(err, &timeout) && timeout.Timeout() {
			t.Errorf("%s: the connection stays open", name)
		}
		conn.Close()
	}
}

// forgedIdentity is a node's certificate of a CA that is not the cluster's.
func forgedIdentity(t *testing.T, clusterID string) []tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Waypoint cluster " + clusterID},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
		URIs: []*url.URL{{Scheme: "waypoint", Host: clusterID, Path: "/node/01JZ0000000000000000000000"}},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must.NoError(t, err)
	return []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}
}

// gossipGarbage sends garbage to the gossip port, in packets and in streams.
func gossipGarbage(t *testing.T, n *nodes) {
	noise := randv2.NewChaCha8([32]byte{})
	addr := n.members(t)[target].GetNode().GetGossipAddr()
	packets, err := net.Dial("udp", addr)
	must.NoError(t, err)
	for range 5000 {
		packet := make([]byte, noise.Uint64()%1400)
		_, _ = noise.Read(packet)    // never fails
		_, _ = packets.Write(packet) // it may be refused for a moment
	}
	packets.Close()

	streams := make([]net.Conn, 300)
	for i := range streams {
		if streams[i], err = net.DialTimeout("tcp", addr, 10*time.Second); err != nil {
			t.Fatal(err)
		}
		streams[i].SetWriteDeadline(time.Now().Add(time.Second))
		switch i % 3 {
		case 0: // sends nothing
		case 1: // announces a large message and sends a part of it
			_, _ = streams[i].Write(append([]byte{10, 1, 0x30, 0, 0}, make([]byte, 256<<10)...))
		case 2:
			_, _ = streams[i].Write([]byte{byte(i), 0xde, 0xff, 0xff, 0xff, 0xff})
		}
	}
	t.Cleanup(func() { closeAll(streams) })
	for _, m := range n.members(t) {
		if m.GetGossip() != "alive" {
			t.Errorf("gossip reports node %s as %s", m.GetNode().GetName(), m.GetGossip())
		}
	}
}

func (n *nodes) members(t *testing.T) []*clusterpb.Member {
	t.Helper()
	reply, err := clusterpb.NewClusterClient(n.api.Conn()).Members(t.Context(), &clusterpb.MembersRequest{})
	if err != nil {
		t.Fatal(fmt.Errorf("list members: %w", err))
	}
	return reply.GetMembers()
}

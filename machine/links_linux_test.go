package machine

import (
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/copiespb"
	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
	"waypoint/internal/atomicfile"
	"waypoint/internal/link"
	"waypoint/internal/pace"
	"waypoint/internal/task"
	"waypoint/internal/wait"
	"waypoint/test/must"
	"waypoint/test/testcert"
)

// These files are in the directory of a service that answers probes.
const (
	certificateFile = "test.crt"
	privateKeyFile  = "test.key"
	observationFile = "test.observation"
)

// linkedVolumes answers the probes of other machines, and keeps the observation of its service in a file.
type linkedVolumes struct {
	fakeVolumes
	linkpb.UnimplementedLinkServiceServer
	dir         string
	certificate *tls.Certificate
	service     *Service
}

// loadLinkedVolumes returns nil unless the test has put a certificate into the directory.
func loadLinkedVolumes(dir string) *linkedVolumes {
	der, _ := os.ReadFile(filepath.Join(dir, certificateFile))
	keyDER, _ := os.ReadFile(filepath.Join(dir, privateKeyFile))
	leaf, err := x509.ParseCertificate(der)
	key, keyErr := x509.ParseECPrivateKey(keyDER)
	if errors.Join(err, keyErr) != nil {
		return nil
	}
	return &linkedVolumes{dir: dir, certificate: &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}}
}

func (v *linkedVolumes) Certificate() *tls.Certificate { return v.certificate }

func (v *linkedVolumes) Facts() *copiespb.StoreFacts {
	return &copiespb.StoreFacts{Key: link.KeyOf(v.certificate.Leaf)}
}

func (v *linkedVolumes) Echo(_ context.Context, padding *linkpb.Padding) (*linkpb.Padding, error) {
	return padding, nil
}

func (v *linkedVolumes) Run(ctx context.Context) error {
	listener, err := net.Listen("tcp", fmt.Sprint(":", link.Port))
	if err != nil {
		return err
	}
	server := link.NewServer(v.certificate, func(*x509.Certificate) error { return nil })
	linkpb.RegisterLinkServiceServer(server, v)
	var serving task.WaitGroup
	defer serving.Wait()
	defer server.Stop()
	serving.Go(func() { _ = server.Serve(listener) }) // The probes show a failure.

	for range pace.Ticks(ctx, 250*time.Millisecond) {
		data, err := proto.Marshal(v.service.Observation())
		if err := errors.Join(err, atomicfile.Write(filepath.Join(v.dir, observationFile), data, 0o600)); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// answerProbes must be called before the host starts.
func (h *host) answerProbes() {
	certificate := testcert.SelfSigned(h.t, time.Hour)
	key, err := x509.MarshalECPrivateKey(certificate.PrivateKey.(*ecdsa.PrivateKey))
	must.NoError(h.t, err)
	must.NoError(h.t, os.WriteFile(filepath.Join(h.dir, privateKeyFile), key, 0o600))
	must.NoError(h.t, os.WriteFile(filepath.Join(h.dir, certificateFile), certificate.Certificate[0], 0o600))
}

// awaitFaults waits until a host with two peers misses exactly these, as in "m2 in the mesh: ANSWER_SMALL".
func (h *host) awaitFaults(want ...string) {
	h.t.Helper()
	wait.For(h.t, 3*patience, fmt.Sprintf("the faults %q on %s", want, h.name()), func() bool {
		seen := &linkpb.Observation{}
		data, _ := os.ReadFile(filepath.Join(h.dir, observationFile)) // It may not exist yet.
		must.NoError(h.t, proto.Unmarshal(data, seen))

		var faults []string
		for _, c := range seen.GetContacts() {
			where := map[bool]string{false: "outside", true: "in the mesh"}[c.GetInMesh()]
			if c.GetMisses() > 0 || c.GetStarting() {
				faults = append(faults, fmt.Sprintf("%s %s: %s", c.GetMachine(), where, c.GetAnswer()))
			}
		}
		return len(seen.GetContacts()) == 4 && slices.Equal(faults, want)
	})
}

// TestTheMeshCarriesDataAndProbes is also part of "make test-kernel", where the mesh is the kernel's.
func TestTheMeshCarriesDataAndProbes(t *testing.T) {
	t.Parallel()
	c := newCluster(t, machinepb.Network_NETWORK_MESH)
	kind := strings.TrimSpace(c.link.Sh("ip link add trial type wireguard 2>/dev/null && echo kernel || echo userspace"))
	t.Log("WireGuard:", kind)
	a, b, third := c.register(1), c.register(2), c.register(3)
	for _, h := range []*host{a, b, third} {
		h.echo()
		h.answerProbes()
		h.start()
		h.await("the mesh in "+kind, func(f *machinepb.Facts) bool { return f.GetMesh() == kind })
	}
	wantMesh := func() {
		t.Helper()
		for _, h := range []*host{b, a, third} {
			h.awaitFaults()
		}
		for _, peer := range []*host{a, third} {
			conn, err := b.dial(peer.meshAddr(), otherPort(), patience)
			must.NoError(t, err)
			must.NoError(t, errors.Join(exchange(conn, strings.Repeat("full packets ", 5000), patience), conn.Close()))
		}
	}
	wantMesh()

	restart := func(meanwhile func()) {
		b.stop()
		must.NoError(t, os.Remove(filepath.Join(b.dir, observationFile)))
		meanwhile()
		b.start()
		wantMesh()
	}
	t.Log("b restarts")
	restart(func() {})
	t.Log("b gets a new key")
	restart(func() { must.NoError(t, os.Remove(filepath.Join(b.dir, keyFile))) })
	t.Log("b gets a new address")
	restart(func() {
		b.Sh("ip address delete 192.0.2.2/24 dev eth0; ip address add 192.0.2.20/24 dev eth0")
		c.change(func() { b.movedTo = 20 })
	})

	const drop = `nft 'table ip lab; delete table ip lab; table ip lab { chain in { type filter hook prerouting priority -400; %s; }; }'`
	b.Sh(drop, "ip saddr "+a.addr()+" meta l4proto udp drop")
	a.awaitFaults("m2 in the mesh: ANSWER_UNSPECIFIED")
	b.Sh(drop, "ip saddr "+a.addr()+" ip length > 1200 drop")
	a.awaitFaults("m2 outside: ANSWER_SMALL", "m2 in the mesh: ANSWER_SMALL")
	b.Sh("nft delete table ip lab")
	wantMesh()
}

func TestAnIsolatedPeerLosesOnlyTheSwarm(t *testing.T) {
	t.Parallel()
	c, hosts := startMesh(t, 2)
	a, b := hosts[0], hosts[1]
	hasRules := func() bool { return strings.Contains(a.Sh("nft list ruleset"), "isolated") }

	c.change(func() { b.isolated = true })
	wait.For(t, patience, "the rules", hasRules)
	b.wantClosed(swarmPorts(), a.meshAddr())
	a.wantClosed(swarmPorts(), b.meshAddr())
	b.wantOpen(a.meshAddr(), otherPort())

	c.change(func() { b.isolated = false })
	wait.For(t, patience, "the end of the rules", func() bool { return !hasRules() })
	b.wantOpen(a.meshAddr(), swarmPorts()...)
}

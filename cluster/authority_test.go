package cluster

import (
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"waypoint/api/commandpb"
	"waypoint/api/nodepb"
	"waypoint/client"
	"waypoint/cluster/pki"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// replaceAuthority asks for a new certificate authority.
func (m *member) replaceAuthority() {
	m.t.Helper()
	_, err := m.Consensus.Apply(m.t.Context(), &commandpb.Command{
		RequestId: ids.New(), TokenId: commandpb.NodeTokenID(m.Self.GetId()),
		Kind: &commandpb.Command_AuthorityReplace{AuthorityReplace: &commandpb.AuthorityReplace{}},
	})
	must.NoError(m.t, err)
}

// usesAnother waits until the node uses and trusts only a CA with another fingerprint.
func (m *member) usesAnother(old string) {
	m.t.Helper()
	wait.For(m.t, 2*patience, m.cfg.Name+" to use another CA", func() bool {
		status := m.Authority.Status()
		return m.CAFingerprint() != old && status.GetCertificate() == m.CAFingerprint() && slices.Equal(status.GetTrusted(), []string{m.CAFingerprint()})
	})
}

// connects reports how a client that pins this CA connects.
func (m *member) connects(ca string) error {
	c, err := client.New(client.Config{Addrs: []string{m.Self.GetAddr()}, CA: ca})
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(m.t.Context(), wait.Scaled(patience))
	defer cancel()
	conn, err := c.DialTLS(ctx, m.Self.GetAddr(), "h2")
	if err == nil {
		conn.Close()
	}
	return err
}

// stolen returns the node's identity, as whoever has its data directory has it.
func (m *member) stolen() *pki.Identity {
	m.t.Helper()
	cert := m.Identity.Certificate()
	id, err := pki.NewIdentity(m.Identity.ClusterID, m.Self.GetId(), cert.Certificate, m.Identity.Trusted(), cert.PrivateKey.(*ecdsa.PrivateKey))
	must.NoError(m.t, err)
	return id
}

// forge returns an identity of another member with another key, as whoever has a CA's key can make it.
func forge(t *testing.T, ca *pki.CA, victim *member) *pki.Identity {
	t.Helper()
	key, err := pki.NewKey()
	must.NoError(t, err)
	certs, err := ca.Sign(&key.PublicKey, victim.Identity.ClusterID, victim.Self.GetId(), pki.Serial([]byte("forged")), time.Now())
	must.NoError(t, err)
	forged, err := pki.NewIdentity(victim.Identity.ClusterID, victim.Self.GetId(), certs, [][]byte{ca.DER}, key)
	must.NoError(t, err)
	return forged
}

// callAs calls m with a node's identity.
func (m *member) callAs(id *pki.Identity) error {
	m.t.Helper()
	cc, err := grpc.NewClient("passthrough:///"+m.Self.GetAddr(), grpc.WithTransportCredentials(credentials.NewTLS(id.Client(m.Self.GetId(), pki.ALPNGRPC))))
	must.NoError(m.t, err)
	defer cc.Close()
	ctx, cancel := context.WithTimeout(m.t.Context(), wait.Scaled(patience))
	defer cancel()
	_, err = nodepb.NewNodeServiceClient(cc).Status(ctx, &nodepb.StatusRequest{}, grpc.WaitForReady(true))
	return errs.FromStatus(err)
}

// dialAs opens a Raft connection with a node's identity. It stays open if m accepts it.
func (m *member) dialAs(id *pki.Identity) net.Conn {
	m.t.Helper()
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: patience}, "tcp", m.Self.GetAddr(), id.Client(m.Self.GetId(), pki.ALPNRaft))
	must.NoError(m.t, err)
	m.t.Cleanup(func() { conn.Close() })
	return conn
}

// refuses checks that m does not take whoever has this identity for a node.
func (m *member) refuses(id *pki.Identity) {
	m.t.Helper()
	if err := m.callAs(id); !errs.Is(err, errs.Unauthenticated) {
		m.t.Errorf("%s was called as another node: %v", m.cfg.Name, err)
	}
	if isOpen(m.dialAs(id), patience) {
		m.t.Errorf("%s accepts a Raft connection", m.cfg.Name)
	}
}

// isOpen reports whether nobody closes the connection for a moment, or within patience if it should not be.
func isOpen(conn net.Conn, moment time.Duration) bool {
	conn.SetReadDeadline(time.Now().Add(moment))
	_, err := conn.Read(make([]byte, 1))
	timeout, ok := err.(net.Error)
	return ok && timeout.Timeout()
}

func TestTheAuthorityIsReplacedWhileEverythingRuns(t *testing.T) {
	t.Parallel()
	all := three(t)
	lead, rest := leader(t, all)
	away, other := rest[0], rest[1]
	old := lead.CAFingerprint()
	ca, err := lead.Secrets.CA()
	must.NoError(t, err)
	token := lead.joinToken(0)
	stolen := other.stolen()
	if err := lead.callAs(stolen); err != nil {
		t.Fatalf("as another node: %v", err)
	}
	open := lead.dialAs(stolen)

	away.crash()
	other.replaceAuthority()
	for _, m := range []*member{lead, other} {
		wait.For(t, patience, m.cfg.Name+" to trust the next CA", func() bool { return len(m.Authority.Status().GetTrusted()) == 2 })
	}
	// The next leader continues.
	handOver(t, other, lead)
	next, _ := leader(t, []*member{other})
	if next.CAFingerprint() != old || next.Authority.Status().GetCertificate() != old {
		t.Error("the next CA is used while a node does not trust it")
	}
	back := away.again().ready()
	all = []*member{lead, next, back}
	for _, m := range all {
		m.usesAnother(old)
	}
	next.apply("after")

	// A certificate from the old CA is not that of a node any more.
	if isOpen(open, patience) {
		t.Error("the Raft connection from before is still open")
	}
	for _, m := range []*member{lead, back} {
		m.refuses(stolen)
	}
	fake, err := pki.Listen("127.0.0.1:0", stolen, func(tls.ConnectionState) bool { return true }, hclog.NewNullLogger())
	must.NoError(t, err)
	go fake.Run(t.Context())
	for _, alpn := range []string{pki.ALPNGRPC, pki.ALPNRaft, pki.ALPNData} {
		if conn, err := tls.DialWithDialer(&net.Dialer{Timeout: patience}, "tcp", fake.Addr().String(), lead.Identity.Client(other.Self.GetId(), alpn)); err == nil {
			conn.Close()
			t.Errorf("a node accepts a server with an old certificate for %s", alpn)
		}
	}

	// Clients that pin the old one need no change, nor does a join token from before.
	for _, pin := range []string{old, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.DER})), lead.CAFingerprint()} {
		for _, m := range all {
			if err := m.connects(pin); err != nil {
				t.Errorf("a client of %s that pins %.80s: %v", m.cfg.Name, pin, err)
			}
		}
	}
	cfg := config(t, "d")
	if err := Join(t.Context(), cfg, token); err != nil {
		t.Fatalf("with a join token from before: %v", err)
	}
	fresh := run(t, cfg).ready()

	// A second replacement, and a restart.
	second := lead.CAFingerprint()
	fresh.replaceAuthority()
	all = append(all, fresh)
	for _, m := range all {
		m.usesAnother(second)
	}
	must.NoError(t, lead.stop())
	lead = lead.again().ready()
	for _, ca := range []string{old, second, fresh.CAFingerprint()} {
		if err := lead.connects(ca); err != nil {
			t.Errorf("after the second replacement, with %s: %v", ca, err)
		}
	}
	if err := lead.connects("sha256:" + strings.Repeat("0", 64)); err == nil {
		t.Error("a client accepted any CA")
	}
}

func TestWhatACompromisedNodeKnewIsReplaced(t *testing.T) {
	t.Parallel()
	all := three(t)
	lead, rest := leader(t, all)
	removed, other := rest[0], rest[1]
	ca, key, unused := lead.CAFingerprint(), lead.rootKey(), lead.joinToken(0)
	derived, err := lead.Secrets.Derive("test")
	must.NoError(t, err)
	stolen, err := lead.Secrets.CA()
	must.NoError(t, err)
	removed.crash()
	// With the CA's key alone, nobody passes for another member, even before it is replaced.
	lead.refuses(forge(t, stolen, other))
	if _, err := other.Membership.Removal.RemoveNode(t.Context(), &nodepb.RemoveNodeRequest{
		RequestId: ids.New(), TokenId: lead.userToken(), NodeId: removed.Self.GetId(), Compromised: true,
	}); err != nil {
		t.Fatal(err)
	}
	for _, m := range []*member{lead, other} {
		m.usesNewKey(key, derived)
		m.usesAnother(ca)
	}
	// The new CA was made after the root key was replaced.
	if _, err := removed.Secrets.Keyring.Open(lead.cfg.Store.Read().Authority().GetCurrent().GetSealedKey(), state.CAKeyAAD()); err == nil {
		t.Error("the removed node can open the key of the new CA")
	}
	if err := Join(t.Context(), config(t, "d"), unused); !errs.Is(err, errs.Unauthenticated) || !strings.Contains(err.Error(), "make another") {
		t.Errorf("with a join token from before: %v", err)
	}
	removed.again().endsRemoved() // although it shares no CA with the others
}

// Nodes replace their files one after the other. Whatever was written last, the node starts.
func TestANodeStartsAfterACrashWhileItGetsTheNewAuthority(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	old, file := a.CAFingerprint(), func(name string) string { return filepath.Join(a.cfg.DataDir, name) }
	certificate, errCert := os.ReadFile(file("node.crt"))
	before, errCA := os.ReadFile(file("ca.crt"))
	must.NoError(t, errors.Join(errCert, errCA))
	a.replaceAuthority()
	a.usesAnother(old)
	current, archive, keyring := a.CAFingerprint(), a.archive(), filepath.Join(t.TempDir(), "keyring")
	must.NoError(t, errors.Join(ExportKeyring(a.cfg.DataDir, keyring), a.stop()))

	// It trusted both, but still had the old certificate, which has expired since.
	after, err := os.ReadFile(file("ca.crt"))
	if err == nil {
		err = errors.Join(os.WriteFile(file("node.crt"), certificate, 0o600), os.WriteFile(file("ca.crt"), append(after, before...), 0o600))
	}
	must.NoError(t, err)
	c, err := Open(t.Context(), a.cfg.withClock(200*day))
	must.NoError(t, err)
	if got := c.Authority.Status(); got.GetCertificate() != current {
		t.Errorf("it renewed its certificate with another CA: %v", got)
	}
	c.Close()
	back := run(t, a.cfg.withClock(0)).ready()
	back.usesAnother(old)

	// So does a node that is restored from an archive.
	must.NoError(t, back.stop())
	cfg := config(t, "b").withClock(0)
	must.NoError(t, Restore(t.Context(), cfg, archive, keyring))
	restored := run(t, cfg).ready()
	for _, ca := range []string{old, current} {
		if err := restored.connects(ca); err != nil {
			t.Errorf("a client that pins %s: %v", ca, err)
		}
	}
}

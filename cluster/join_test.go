package cluster

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/cluster/membership"
	"waypoint/cluster/pki"
	"waypoint/errs"
	"waypoint/fsm"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/token"
	"waypoint/test/must"
	"waypoint/version"
)

func TestBootstrapCreatesAValidToken(t *testing.T) {
	t.Parallel()
	cfg := config(t, "a")
	made, err := Bootstrap(t.Context(), cfg)
	must.NoError(t, err)
	a := run(t, cfg).ready()
	id, hash, err := token.Parse(made.UserToken)
	if err != nil || !bytes.Equal(a.cfg.Store.Read().Token(id).GetSecretHash(), hash) {
		t.Errorf("the token %s is not in the state: %v", id, err)
	}
	if made.CAFingerprint != a.CAFingerprint() || made.NodeID != a.Self.GetId() || made.ClusterID != a.Identity.ClusterID {
		t.Errorf("wrong result of Bootstrap: %+v", made)
	}
}

func TestASecondBootstrapIsRefusedAndChangesNothing(t *testing.T) {
	t.Parallel()
	cfg := config(t, "a")
	bootstrap(t, cfg)
	if _, err := Bootstrap(t.Context(), cfg); !errs.Is(err, errs.AlreadyExists) {
		t.Errorf("second bootstrap: %v", err)
	}
	a := run(t, cfg).ready()
	text := a.joinToken(0)
	a.stop()
	if err := Join(t.Context(), cfg, text); !errs.Is(err, errs.AlreadyExists) {
		t.Errorf("join over data: %v", err)
	}
	a.again().ready()
}

func TestJoinTokenWorksOnce(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	text := a.joinToken(0)
	must.NoError(t, Join(t.Context(), config(t, "b"), text))
	c := config(t, "c")
	if err := Join(t.Context(), c, text); !errs.Is(err, errs.Unauthenticated) {
		t.Errorf("second use: %v", err)
	}
	// A new token and the same directory do.
	must.NoError(t, Join(t.Context(), c, a.joinToken(0)))
}

func TestExpiredJoinTokenIsRefused(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	text := a.joinTokenOf(ids.At(time.Now().Add(-time.Minute)), token.New(), time.Second)
	if err := Join(t.Context(), config(t, "b"), text); !errs.Is(err, errs.Unauthenticated) {
		t.Errorf("got %v", err)
	}
}

func TestJoinTokenIsTheSameWhenTheCallIsRetried(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	id, secret := ids.New(), token.New()
	first := a.joinTokenOf(id, secret, 0)
	if again := a.joinTokenOf(id, secret, 0); again != first {
		t.Error("the retry made another token")
	}
}

// joinThrough joins a node with a token of m that names these addresses.
func (m *member) joinThrough(addrs ...string) error {
	m.t.Helper()
	tok, _ := m.joining()
	tok.Addrs = addrs
	text, err := tok.Encode()
	must.NoError(m.t, err)
	return Join(m.t.Context(), config(m.t, "b"), text)
}

func TestSecretIsNotShownToAnotherCluster(t *testing.T) {
	t.Parallel()
	a, other := first(t, "a"), first(t, "other")
	err := a.joinThrough(other.Self.GetAddr())
	if !errs.Is(err, errs.Unavailable) || !strings.Contains(err.Error(), "fingerprint") || !strings.Contains(err.Error(), other.Self.GetAddr()) {
		t.Errorf("got %v", err)
	}
}

func TestJoinNamesEveryAddressThatFailed(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	dead := []string{fmt.Sprint("127.0.0.1:", freePort(t)), fmt.Sprint("127.0.0.1:", freePort(t))}
	err := a.joinThrough(dead...)
	for _, addr := range dead {
		if err == nil || !strings.Contains(err.Error(), addr) {
			t.Errorf("%s is not named: %v", addr, err)
		}
	}
	// One that answers is enough.
	must.NoError(t, a.joinThrough(append(dead, a.Self.GetAddr())...))
}

func TestAnInterruptedJoinContinuesAsTheSameNode(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	text, cfg := a.joinToken(0), config(t, "b")
	a.lose.Store(true)
	interrupted, cancel := context.WithTimeout(t.Context(), 5*time.Second) // The join would repeat for a minute.
	defer cancel()
	if err := Join(interrupted, cfg, text); err == nil {
		t.Fatal("joined without an answer")
	}
	if _, err := Open(t.Context(), withState(cfg)); !errs.Is(err, errs.Conflict) {
		t.Errorf("open of half a join: %v", err)
	}
	a.lose.Store(false)
	must.NoError(t, Join(t.Context(), cfg, text))
	run(t, cfg).ready()
	if n := len(a.Membership.Roster.Members()); n != 2 {
		t.Errorf("the cluster has %d members", n)
	}
}

func TestAJoiningNodeGetsNoCertificateOfAnotherNode(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	tok, csr := a.joining()
	req := &clusterpb.JoinRequest{TokenId: tok.TokenID, Secret: tok.Secret, Csr: csr,
		Node: &clusterpb.Node{Id: ids.New(), Name: "b", Build: version.Build()}}
	for range 2 { // the answer may have been lost
		if _, err := a.Membership.Admission.AcceptJoin(t.Context(), req); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range []string{a.Self.GetId(), ids.New()} {
		req.Node.Id = id
		if _, err := a.Membership.Admission.AcceptJoin(t.Context(), req); !errs.Is(err, errs.Unauthenticated) {
			t.Errorf("again as node %s: %v", id, err)
		}
	}
}

func TestInvalidJoinTokensAreRefused(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "wpj_", "wpj_e30", "wp1_abc", "wpj_!!!"} {
		if err := Join(t.Context(), config(t, "b"), text); !errs.Is(err, errs.Invalid) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func withState(cfg Config) Config {
	cfg.Store = state.New()
	cfg.FSM = fsm.New(cfg.Store, cfg.Logger)
	return cfg
}

func TestDamagedNodeIsRefused(t *testing.T) {
	t.Parallel()
	cfg := config(t, "a")
	bootstrap(t, cfg)
	segment := "raft/wal/00000000000000000001-0000000000000000.wal"
	for _, name := range []string{"node.crt", "ca.crt", "root.keyring", "raft/raft.db", segment, "addresses.json"} {
		file := filepath.Join(cfg.DataDir, name)
		good, err := os.ReadFile(file)
		must.NoError(t, err)
		must.NoError(t, os.WriteFile(file, []byte("damaged"), 0o600))
		if _, err := Open(t.Context(), withState(cfg)); err == nil || !strings.Contains(err.Error(), cfg.DataDir) {
			t.Errorf("%s: %v", name, err)
		}
		if got, _ := os.ReadFile(file); string(got) != "damaged" {
			t.Errorf("%s was replaced", name)
		}
		must.NoError(t, os.WriteFile(file, good, 0o600))
	}
	run(t, cfg).ready()
}

// Anyone may call Join.
func TestJoinRequestsWithoutAValidTokenWriteNothing(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	tok, csr := a.joining()
	_, before := a.cfg.Store.Index()
	const calls = 30
	for i := range calls {
		req := &clusterpb.JoinRequest{
			TokenId: tok.TokenID, Secret: []byte("guessed"), Csr: csr,
			Node: &clusterpb.Node{Id: ids.New(), Name: "b", Build: version.Build()},
		}
		if i%2 == 0 {
			req.TokenId, req.Secret = ids.New(), nil
		}
		if _, err := a.Membership.Admission.AcceptJoin(t.Context(), req); !errs.Is(err, errs.Unauthenticated) {
			t.Fatalf("got %v", err)
		}
	}
	if _, after := a.cfg.Store.Index(); after-before >= calls/2 {
		t.Errorf("%d calls were %d log entries", calls, after-before)
	}
	if err := Join(t.Context(), config(t, "b"), a.joinToken(0)); err != nil {
		t.Errorf("the token's holder: %v", err)
	}
}

// joining returns a new join token and a certificate request for joining with it.
func (m *member) joining() (tok *membership.JoinToken, csr []byte) {
	m.t.Helper()
	tok, err := membership.ParseJoinToken(m.joinToken(0))
	must.NoError(m.t, err)
	key, err := pki.NewKey()
	must.NoError(m.t, err)
	if csr, err = pki.Request(key); err != nil {
		m.t.Fatal(err)
	}
	return tok, csr
}

package cluster

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"waypoint/api/nodepb"
	"waypoint/fsm/state"
	"waypoint/fsm/state/archive"
	"waypoint/internal/seal"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// replaceRootKey asks for it, and returns the names of the nodes that do not answer.
func (m *member) replaceRootKey() (missing []string) {
	m.t.Helper()
	resp, err := m.RootKeys.Answer(m.t.Context(), &nodepb.RootKeysRequest{Replace: true, All: true})
	must.NoError(m.t, err)
	for _, node := range resp.GetNodes() {
		if node.GetError() != "" {
			missing = append(missing, node.GetName())
		}
	}
	return missing
}

// rootKey returns the key that the node uses.
func (m *member) rootKey() string { return m.Secrets.Keyring.IDs()[0] }

// usesNewKey waits until nothing in the node's state is sealed with the old key, the derived one is
// another too, and a restart would find the new key.
func (m *member) usesNewKey(old string, derived []byte) {
	m.t.Helper()
	wait.For(m.t, patience, m.cfg.Name+" to use a new root key", func() bool {
		for _, sealed := range m.cfg.Store.Read().Sealed() {
			if seal.KeyOf(sealed) == old {
				return false
			}
		}
		saved, err := KeyringIDs(m.cfg.DataDir + "/root.keyring")
		now, deriveErr := m.Secrets.Derive("test")
		return err == nil && deriveErr == nil && m.rootKey() != old && saved[0] == m.rootKey() && !slices.Equal(now, derived)
	})
	if _, err := m.Secrets.CA(); err != nil {
		m.t.Errorf("%s cannot open the secrets: %v", m.cfg.Name, err)
	}
}

func TestTheRootKeyIsReplacedOnceAllNodesHaveTheNewOne(t *testing.T) {
	t.Parallel()
	all := three(t)
	lead, rest := leader(t, all)
	old := lead.rootKey()
	derived, err := lead.Secrets.Derive("test")
	must.NoError(t, err)
	before := lead.archive()
	away, other := rest[0], rest[1]
	away.crash()
	if missing := other.replaceRootKey(); !slices.Equal(missing, []string{away.cfg.Name}) {
		t.Errorf("missing are %q", missing)
	}
	// The next leader continues. Soon after the crash, the leader may still choose the node that is away.
	handOver(t, other, lead)
	next, _ := leader(t, []*member{other})
	wait.For(t, patience, "the new key on the others", func() bool { return len(next.Secrets.Keyring.IDs()) > 1 && len(lead.Secrets.Keyring.IDs()) > 1 })
	if lead.rootKey() != old || next.rootKey() != old {
		t.Error("the key was replaced while a node did not have the new one")
	}
	back := away.again().ready()
	for _, m := range []*member{lead, next, back} {
		m.usesNewKey(old, derived)
	}

	// A node that joins has all keys, and opens what is older too.
	fresh := next.join("d")
	if fresh.rootKey() != next.rootKey() {
		t.Error("the new node uses another key")
	}
	keyring := t.TempDir() + "/keyring"
	must.NoError(t, ExportKeyring(fresh.cfg.DataDir, keyring))
	for name, path := range map[string]string{"before": before, "after": lead.archive()} {
		loaded, err := LoadArchive(path, keyring, lead.cfg.Build)
		if err != nil {
			t.Fatalf("the archive from %s: %v", name, err)
		}
		loaded.Close()
	}
}

// archive saves the node's state, and returns the path.
func (m *member) archive() string {
	m.t.Helper()
	path := m.t.TempDir() + "/archive"
	file, err := os.Create(path)
	must.NoError(m.t, err)
	must.NoError(m.t, errors.Join(archive.Write(file, m.cfg.Store.Snapshot(), 1, m.cfg.Build), file.Close()))
	return path
}

func TestAnArchiveNamesTheRootKeyThatItNeeds(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	old := t.TempDir() + "/old.keyring"
	must.NoError(t, ExportKeyring(a.cfg.DataDir, old))
	key := a.rootKey()
	derived, _ := a.Secrets.Derive("test")
	a.replaceRootKey()
	a.usesNewKey(key, derived)
	_, err := LoadArchive(a.archive(), old, a.cfg.Build)
	if err == nil || !strings.Contains(err.Error(), a.rootKey()) || !strings.Contains(err.Error(), "keyring export") {
		t.Errorf("with a keyring from before: %v", err)
	}
	if a.cfg.Store.Read().SecretRow(state.RootKeySecret).GetReplace() {
		t.Error("the key is still to be replaced")
	}
}

package datadir

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"waypoint/test/must"
)

// Files of a node's directory with arbitrary damage: either the content
// survives a write and another read, or reading fails and changes nothing.
func FuzzLoad(f *testing.F) {
	names := []string{fileNode, fileKey, fileCert, fileCA, fileKeyring, fileGossip, fileAddresses, filePending}
	path := filepath.Join(f.TempDir(), "data")
	d, err := Create(path)
	must.NoError(f, err)
	must.NoError(f, d.Save(material()))
	must.NoError(f, d.SaveAddresses(&Addresses{Self: Peer{ID: "N", Addr: "h:1"}, Seeds: []string{"s:1"}}))
	must.NoError(f, d.Close())
	whole := make([][]byte, len(names))
	for i, name := range names {
		whole[i], _ = os.ReadFile(filepath.Join(path, name))
		f.Add(uint8(i), whole[i])
		f.Add(uint8(i), whole[i][:len(whole[i])/2])
		f.Add(uint8(i), []byte("{}"))
		f.Add(uint8(i), []byte("null"))
	}
	f.Fuzz(func(t *testing.T, which uint8, data []byte) {
		i := int(which) % len(names)
		file := filepath.Join(path, names[i])
		must.NoError(t, os.WriteFile(file, data, fileMode))
		defer func() {
			if whole[i] == nil {
				_ = os.Remove(file)
			} else if err := os.WriteFile(file, whole[i], fileMode); err != nil {
				t.Fatal(err)
			}
		}()
		m, addrs, err := Peek(path)
		if now, readErr := os.ReadFile(file); readErr != nil || !bytes.Equal(now, data) {
			t.Fatalf("reading has changed %s: %v", names[i], readErr)
		}
		if err != nil {
			return
		}
		if m.Node.NodeID == "" || m.Node.ClusterID == "" || len(m.GossipKey) != GossipKeySize || m.Keyring == nil {
			t.Fatalf("half a node was accepted: %+v", m)
		}
		again := &Dir{path: t.TempDir()}
		must.NoError(t, again.Save(m))
		must.NoError(t, again.SaveAddresses(addrs))
		m2, addrs2, err := Peek(again.path)
		if err != nil || !reflect.DeepEqual(m, m2) || !same(addrs, addrs2) {
			t.Fatalf("%+v, %+v became %+v, %+v: %v", m, addrs, m2, addrs2, err)
		}
	})
}

// same compares stored addresses; an empty list equals nil.
func same(a, b *Addresses) bool {
	clean := func(x Addresses) Addresses {
		if len(x.Peers) == 0 {
			x.Peers = nil
		}
		if len(x.Seeds) == 0 {
			x.Seeds = nil
		}
		return x
	}
	return reflect.DeepEqual(clean(*a), clean(*b))
}

package archive

import (
	"bytes"
	"crypto/sha256"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/clusterpb"
	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/test/must"
	"waypoint/version"
)

func sample(t testing.TB, build *versionpb.Build, nodeVersion uint32) []byte {
	t.Helper()
	store := state.New()
	entry := store.Begin()
	tx := entry.Command()
	tx.SetCluster("cluster", "epoch", nodeVersion)
	state.Put(tx, &clusterpb.Node{Id: "n1", Name: "a", Addr: "10.0.0.1:9701"})
	tx.Commit()
	entry.Commit(7, time.Unix(1_700_000_000, 0))
	var b bytes.Buffer
	must.NoError(t, Write(&b, store.Snapshot(), 3, build))
	return b.Bytes()
}

func open(data []byte) (*Archive, error) { return Open(bytes.NewReader(data), int64(len(data))) }

func TestArchiveDescribesAndRestoresTheState(t *testing.T) {
	a, err := open(sample(t, version.Build(), 1))
	must.NoError(t, err)
	if about := a.About; about.GetClusterId() != "cluster" || about.GetIndex() != 7 || about.GetTerm() != 3 ||
		len(about.GetMembers()) != 1 || about.GetTime().GetSeconds() != 1_700_000_000 {
		t.Errorf("it is described as %v", about)
	}
	store, err := a.Load(version.Build())
	must.NoError(t, err)
	if store.Read().NodeByName("a") == nil {
		t.Error("the state lacks a row")
	}
}

func TestDamagedArchivesAreRefused(t *testing.T) {
	data := sample(t, version.Build(), 1)
	for n := range data {
		if _, err := open(data[:n]); !errs.Is(err, errs.Invalid) {
			t.Fatalf("cut to %d bytes: %v", n, err)
		}
		bent := bytes.Clone(data)
		bent[n] ^= 1 << (n % 8)
		if _, err := open(bent); !errs.Is(err, errs.Invalid) && !errs.Is(err, errs.Protocol) {
			t.Fatalf("with another byte %d: %v", n, err)
		}
	}
	if _, err := open(append(bytes.Clone(data), 0)); !errs.Is(err, errs.Invalid) {
		t.Errorf("with one more byte: %v", err)
	}
}

func TestStatesThatThisReleaseCannotUseAreRefused(t *testing.T) {
	newer := proto.CloneOf(version.Build())
	newer.Release = "99.0.0"
	known := version.Build().GetRanges().GetNode().GetCurrent()
	for name, data := range map[string][]byte{
		"of a newer release":  sample(t, newer, 1),
		"of a newer protocol": sample(t, version.Build(), known+1),
	} {
		a, err := open(data)
		if err != nil {
			t.Fatalf("%s: it cannot even be described: %v", name, err)
		}
		if _, err := a.Load(version.Build()); !errs.Is(err, errs.Conflict) && !errs.Is(err, errs.Protocol) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Archives with a right checksum and any content: an error or a usable state.
func FuzzOpen(f *testing.F) {
	data := sample(f, version.Build(), 1)
	f.Add(data[:len(data)-sumSize])
	f.Add([]byte(magic + "\x01\xff\xff\xff\xff\x7f"))
	f.Add([]byte(magic + "\x01\x00"))
	f.Fuzz(func(t *testing.T, content []byte) {
		sum := sha256.Sum256(content)
		a, err := open(append(content[:len(content):len(content)], sum[:]...))
		if err != nil {
			if !errs.Is(err, errs.Invalid) && !errs.Is(err, errs.Protocol) {
				t.Fatalf("refused with %v", err)
			}
			return
		}
		if store, err := a.Load(version.Build()); err == nil && store.Meta().ClusterID == "" {
			t.Fatal("a state without a cluster was accepted")
		}
	})
}

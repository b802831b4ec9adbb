package images

import (
	"os"
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

func (m *machine) needs(digest v1.Hash, helpers ...string) Needs {
	return Needs{Images: []Need{{Name: m.Addr() + "/shop/web:old@" + digest.String(), Owner: "D1"}}, Helpers: helpers}
}

func (m *machine) awaitKept(digest v1.Hash) {
	m.t.Helper()
	wait.For(m.t, patience, "the whole image with its tag", func() bool {
		_, err := m.store.tagged("shop/web:D1")
		return len(m.Keep(m.needs(digest))) == 0 && err == nil
	})
}

func TestKeptImageOutlivesAllMachinesOfItsPush(t *testing.T) {
	c := newNodes(t, 2)
	last := c.start(0, "")
	made, digest := newImage(t, 100_000)
	last.push(made, "shop/web:D1")
	for i := range 3 {
		next := c.start(i%2, "")
		next.awaitKept(digest)
		last.stop()
		last = next
	}
	must.NoError(t, last.pull("shop/web@"+digest.String()))

	last.stop()
	isOfDeployment := func(name string) bool { return strings.HasSuffix(name, ":D1") }
	must.NoError(t, last.Remove(isOfDeployment, func(i Stored) bool { return i.WasUntagged }))
	if n := last.blobs(); n != 0 {
		t.Errorf("%d blobs outlive their workspace", n)
	}
}

func TestLostLayerIsReportedUntilItsHolderReturns(t *testing.T) {
	c := newNodes(t, 1)
	dir := t.TempDir()
	first := c.start(0, dir)
	made, digest := newImage(t, 1000)
	first.push(made, "shop/web:D1")
	second := c.start(0, "")
	second.awaitKept(digest)
	first.stop()
	manifest, err := made.Manifest()
	must.NoError(t, err)
	must.NoError(t, os.Remove(second.store.blob(manifest.Layers[1].Digest)))

	needs := second.needs(digest)
	needs.Images = append(needs.Images, Need{Name: "registry.invalid/web@" + digest.String()}, Need{Name: "busybox"})
	if missing := second.Keep(needs); !slices.Equal(missing, []string{needs.Images[0].Name}) {
		t.Errorf("missing are %q", missing)
	}
	c.start(0, dir)
	second.awaitKept(digest)
}

func TestHelperThatJoinsLaterGetsACopy(t *testing.T) {
	c := newNodes(t, 1)
	manager := c.start(0, "")
	made, digest := newImage(t, 1000)
	manager.push(made, "shop/web:D1")
	manager.Keep(manager.needs(digest, "worker"))
	worker := c.start(0, "")
	wait.For(t, patience, "the worker's copy", func() bool { return worker.blobs() == parts })
}

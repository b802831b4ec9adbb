package images

import (
	"net/http"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"waypoint/test/must"
)

func (m *machine) removeTagged(name string) {
	m.t.Helper()
	must.NoError(m.t, m.Remove(func(other string) bool { return other == name }, func(s Stored) bool { return s.WasUntagged }))
}

func TestRemovalKeepsWhatOthersNeed(t *testing.T) {
	m := newNodes(t, 1).start(0, "")
	base, digest := newImage(t, 1000)
	other, _ := newImage(t, 1000)
	layers, err := other.Layers()
	must.NoError(t, err)
	derived, err := mutate.AppendLayers(base, layers...)
	must.NoError(t, err)
	m.push(base, "app:staging")
	m.push(base, "app:fork")
	m.push(derived, "app:preview")

	m.removeTagged("app:fork")
	m.removeTagged("app:preview")
	must.NoError(t, m.pull("app@"+digest.String()))
	if m.blobs() != parts || m.pull("app:fork") == nil {
		t.Errorf("%d blobs are left, want %d and one tag", m.blobs(), parts)
	}

	// A push that has heard of a blob does not send it.
	config, err := base.ConfigName()
	must.NoError(t, err)
	m.request(http.MethodHead, "/v2/app/blobs/"+config.String(), nil, nil)
	m.removeTagged("app:staging")
	if m.blobs() != 1 {
		t.Errorf("%d blobs are left, want the one on which a push relies", m.blobs())
	}
}

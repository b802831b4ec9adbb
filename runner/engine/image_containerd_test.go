package engine

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/moby/moby/client"

	"waypoint/test/must"
)

// The answers follow image_inspect.go and image_list.go in daemon/containerd of Docker 29.
func TestDescribedImageMayStillLackLayers(t *testing.T) {
	const (
		whole       = `{"Available":true,"ImageData":{"Platform":{"architecture":"amd64"}}}`
		partial     = `{"Available":false,"ImageData":{"Platform":{"architecture":"amd64"}}}`
		foreign     = `{"Available":false,"ImageData":{"Platform":{"architecture":"arm64"}}}`
		attestation = `{"Available":true,"Kind":"attestation"}`
	)
	for manifests, want := range map[string]bool{
		"":                          false,
		foreign + "," + whole:       false,
		partial + "," + whole:       false,
		attestation + "," + partial: true,
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			listed := ""
			if r.URL.Query().Has("manifests") {
				listed = manifests
			}
			w.Header().Set("Api-Version", "1.52")
			fmt.Fprintf(w, `{"Id":"sha256:ab","Os":"linux","Architecture":"amd64","Descriptor":{},"Manifests":[%s]}`, listed)
		}))
		t.Cleanup(server.Close)
		docker, err := client.New(client.WithHost("tcp://" + server.Listener.Addr().String()))
		must.NoError(t, err)
		found, err := ImageStore{docker}.Inspect(t.Context(), "web")
		must.NoError(t, err)
		if found.Incomplete != want {
			t.Errorf("%s: Incomplete is %t", manifests, found.Incomplete)
		}
	}
}

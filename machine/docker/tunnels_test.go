package docker

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// overlayState is what an engine says about a network with one container of its own.
type overlayState struct {
	endpoint     string // the ID of the container's endpoint
	own, foreign string // the announcements of that endpoint, and of one on another node
	isAlone      bool
}

func (s overlayState) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	id := strings.Repeat("n", swarmIDLength)
	peers := `{"IP":"192.0.2.1"}`
	if !s.isAlone {
		peers += `,{"IP":"192.0.2.2"}`
	}
	switch {
	case strings.HasSuffix(r.URL.Path, "/containers/json"):
		fmt.Fprintf(w, `[{"NetworkSettings":{"Networks":{"shop":{"NetworkID":%q,"EndpointID":%q}}}}]`, id, s.endpoint)
	case r.URL.RequestURI() == "/networks/"+id+"?verbose=true":
		fmt.Fprintf(w, `{"Name":"shop","Peers":[%s],
			"Services":{"":{"VIP":"<nil>","Tasks":[{"EndpointID":%q,"Info":%s},{"EndpointID":"foreign","Info":%s}]}}}`,
			peers, s.endpoint, s.own, s.foreign)
	}
}

func TestANetworkIsBrokenIfThisNodeHasAnnouncedNoAddress(t *testing.T) {
	const valid, empty, nilIP = `{"Host IP":"192.0.2.1"}`, `{"Host IP":""}`, `{"Host IP":"<nil>"}`
	tunnels := &Tunnels{}
	for _, step := range []struct {
		name  string
		state overlayState
		want  string
	}{
		{"nothing is announced yet", overlayState{endpoint: "1", own: "null", foreign: valid}, ""},
		{"the node is alone", overlayState{endpoint: "1", own: empty, foreign: "null", isAlone: true}, ""},
		{"a second node joins", overlayState{endpoint: "1", own: empty, foreign: valid}, "shop"},
		{"another node has the fault", overlayState{endpoint: "2", own: valid, foreign: empty}, ""},
		{"a sound network is not read again", overlayState{endpoint: "2", own: "no JSON"}, ""},
		{"Docker 28 restarts with the fault", overlayState{endpoint: "3", own: nilIP, foreign: valid}, "shop"},
	} {
		server := httptest.NewServer(step.state)
		t.Cleanup(server.Close)
		tunnels.Engine.Host = "tcp://" + server.Listener.Addr().String()
		if got, err := tunnels.FindBroken(t.Context()); got != step.want || err != nil {
			t.Errorf("%s: found %q, want %q: %v", step.name, got, step.want, err)
		}
	}
}

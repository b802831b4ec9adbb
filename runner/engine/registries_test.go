package engine

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"reflect"
	"testing"

	"waypoint/runner/plugin/registry"
	"waypoint/test/must"
)

// The stand-in answers as an engine with registry-mirrors and insecure-registries does.
func TestRegistrySettingsAreThoseOfTheEngine(t *testing.T) {
	standIn := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Api-Version", "1.41")
		fmt.Fprint(w, `{"RegistryConfig": {
			"InsecureRegistryCIDRs": ["127.0.0.0/8"], "Mirrors": ["https://mirror.example.com/"],
			"IndexConfigs": {"docker.io": {"Secure": true, "Official": true}, "gitlab.lan:5050": {"Secure": false}}
		}}`)
	}))
	defer standIn.Close()
	t.Setenv("DOCKER_HOST", "tcp://"+standIn.Listener.Addr().String())
	got, err := Images{}.RegistrySettings(t.Context())
	must.NoError(t, err)
	want := registry.Settings{
		Mirrors: []string{"https://mirror.example.com/"}, InsecureHosts: []string{"gitlab.lan:5050"},
		InsecureNetworks: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

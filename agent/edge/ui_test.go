package edge

import (
	"net/http"
	"testing"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/hostnamepb"
	"waypoint/test/must"
)

func TestTheUIHasItsOwnNameAndNeedsTLS(t *testing.T) {
	c := newCluster(t, func(cfg *Config) { cfg.UI = says("the UI") })
	set := func(s *hostnamepb.Settings) {
		c.Do(&commandpb.Command_UrlSettingsSet{UrlSettingsSet: &commandpb.URLSettingsSet{Settings: s}})
	}
	set(&hostnamepb.Settings{Domain: new("apps.test")})
	if label := c.Store.Read().FreeLabel(&apppb.Ref{Project: "shop", App: "Waypoint", Workspace: "default"}, 0); label != "waypoint-shop" {
		t.Errorf("an app gets the label %q", label)
	}
	if code, _ := c.get("http://waypoint.apps.test/"); code != http.StatusForbidden || c.edge.UIURL() != "" {
		t.Errorf("without a certificate: status %d, URL %q", code, c.edge.UIURL())
	}
	client := c.secureClient(c.certificate(time.Hour, "*.apps.test", "waypoint.other.test"))
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	expect := func(url string, status, version int) {
		t.Helper()
		answer, err := client.Get(url)
		must.NoError(t, err)
		defer answer.Body.Close()
		if answer.StatusCode != status || answer.ProtoMajor != version {
			t.Errorf("%s: %s with %s", url, answer.Status, answer.Proto)
		}
	}
	expect("https://Waypoint.apps.test/", http.StatusOK, 1)
	expect("http://waypoint.apps.test/", http.StatusPermanentRedirect, 1)
	expect("https://waypoint.other.test/", http.StatusNotFound, 2)
	if got := c.edge.UIURL(); got != "https://waypoint.apps.test:9704" {
		t.Errorf("the UI is at %q", got)
	}
	set(&hostnamepb.Settings{UiOff: new(true)})
	expect("https://waypoint.apps.test:9704/", http.StatusNotFound, 2)
}

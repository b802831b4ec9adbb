package edge

import (
	"net/http"
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/hostnamepb"
	"waypoint/protocol"
)

func (c *cluster) setPublic(side string) {
	c.Do(&commandpb.Command_UrlSettingsSet{UrlSettingsSet: &commandpb.URLSettingsSet{Settings: &hostnamepb.Settings{Public: &side}}})
}

func TestURLsFollowThePublicSide(t *testing.T) {
	c := unstarted(t, nil)
	c.certificate(time.Hour, "secure.test")
	for side, want := range map[string]string{
		"":             "http://plain.test:9704/ https://secure.test:9704/",
		"https://:443": "https://plain.test/ https://secure.test/",
		"http://:8080": "http://plain.test:8080/ http://secure.test:8080/",
		":443":         "http://plain.test:443/ https://secure.test/",
	} {
		c.setPublic(side)
		if got := c.edge.URL("plain.test") + " " + c.edge.URL("secure.test"); got != want {
			t.Errorf("%q: %s, want %s", side, got, want)
		}
	}
}

func TestAProbeNamesTheNodeAndIsNoVisit(t *testing.T) {
	c := newCluster(t, func(cfg *Config) { cfg.NodeID = "n1" })
	if code, body := c.get("http://any.test" + protocol.ServerPath); code != http.StatusOK || body != "n1" || c.edge.Visits.Recent() {
		t.Errorf("%d %q, visited: %t", code, body, c.edge.Visits.Recent())
	}
	if c.get("http://any.test/"); c.edge.Visits.until.Load() == 0 {
		t.Error("a visit was not noted")
	}
	c.edge.leaving.Store(true)
	if code, _ := c.get("http://any.test" + protocol.ServerPath); code != http.StatusServiceUnavailable {
		t.Errorf("a node that stops answers with %d", code)
	}
}

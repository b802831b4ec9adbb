package edge

import (
	"maps"
	"net/http"
	"slices"
	"testing"
)

func TestATrustedProxyPassesOnOnlyTheUsualSpellings(t *testing.T) {
	header := http.Header{}
	for _, name := range []string{"X-Real-IP", "X_Real_IP", "X-Forwarded_For", "x.forwarded.host", "Api_Key"} {
		header.Set(name, "1")
	}
	removeForged(header, true)
	if got := slices.Sorted(maps.Keys(header)); !slices.Equal(got, []string{"Api_key", "X-Real-Ip"}) {
		t.Errorf("the app gets %v", got)
	}
}

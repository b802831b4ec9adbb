package releaselist

import (
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"waypoint/test/must"
)

func TestNextSkipsNoMinorReleaseInAnyOrder(t *testing.T) {
	var list List
	for _, name := range strings.Fields("0.7.0 0.7.1 0.7.2 0.8.0 0.8.1 0.9.0 0.9.1 1.0.0-rc1") {
		list = append(list, Entry{Name: name})
	}
	for seed := range uint64(50) {
		rand.New(rand.NewPCG(seed, 0)).Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
		for own, want := range map[string]string{"0.7.0": "0.8.1", "0.8.1": "0.9.1", "0.9.0": "0.9.1", "0.9.1": ""} {
			if got, found := list.Next(own); got.Name != want || found != (want != "") {
				t.Fatalf("seed %d: %q follows %s, want %q", seed, got.Name, own, want)
			}
		}
	}
}

func TestALineWithWordsForAShellIsLeftOut(t *testing.T) {
	hashes := strings.Repeat(" "+strings.Repeat("a", 64), 2)
	list, err := Parse([]byte("0.8.0 https://a.test/$(id)"+hashes+"\n0.9.0 https://a.test/v9/"+hashes+" later field\n"), "")
	if err != nil || len(list) != 1 || list[0].URL != "https://a.test/v9" {
		t.Errorf("got %v, %v; want only 0.9.0", list, err)
	}
}

func TestTheListIsBesideTheFolders(t *testing.T) {
	for _, url := range []string{"https://a.test/v0.7.0", "https://a.test/v0.7.0/", "https://a.test"} {
		if got := URLBeside(url); got != "https://a.test/RELEASES" {
			t.Errorf("%s gives %s", url, got)
		}
	}
}

func TestDownloadsStayOnHTTPS(t *testing.T) {
	secure := httptest.NewRequest(http.MethodGet, "https://127.0.0.1/", nil)
	plain := httptest.NewRequest(http.MethodGet, "http://127.0.0.1/", nil)
	must.NoError(t, CheckRedirect(secure, []*http.Request{secure}))
	if CheckRedirect(plain, []*http.Request{secure}) == nil {
		t.Error("a redirect may leave HTTPS")
	}
}

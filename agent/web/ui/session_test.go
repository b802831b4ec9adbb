package ui

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hashicorp/go-hclog"

	"waypoint/test/must"
)

func TestTheLinkOfALocalSessionWorksOnce(t *testing.T) {
	local := NewLocal("token")
	pages, err := New(Config{Local: local, Logger: hclog.NewNullLogger()})
	must.NoError(t, err)
	t.Cleanup(pages.Close)
	open := func(path string) *http.Response {
		w := httptest.NewRecorder()
		pages.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		return w.Result()
	}
	if got := open("/open/other").StatusCode; got != http.StatusUnauthorized {
		t.Errorf("another link: %d", got)
	}
	link := local.Path()
	first, second := open(link), open(link)
	if len(first.Cookies()) != 1 || !first.Cookies()[0].HttpOnly || len(second.Cookies()) != 0 || second.StatusCode != http.StatusUnauthorized {
		t.Errorf("the link gives %v, and then %v with status %d", first.Cookies(), second.Cookies(), second.StatusCode)
	}
	if got := open("/").StatusCode; got != http.StatusUnauthorized {
		t.Errorf("without the cookie: %d", got)
	}
}

func TestALoginLeadsToThisSiteOnly(t *testing.T) {
	for path, want := range map[string]string{
		"/p/shop/web?workspace=a": "/p/shop/web?workspace=a", "": "/", "jobs": "/",
		"//elsewhere.example/": "/", "https://elsewhere.example/": "/", `/\elsewhere.example`: "/", "/\t/elsewhere.example": "/",
	} {
		equal(t, localPath(path), want)
	}
}

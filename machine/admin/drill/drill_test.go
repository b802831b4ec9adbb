package drill

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestAPauseLastsFromARequestUntilTheNextGoodAnswer(t *testing.T) {
	at := func(milliseconds int64) time.Time { return time.UnixMilli(milliseconds) }
	var tally Tally
	tally.record(at(0), at(900), nil)
	tally.record(at(1000), at(1010), errors.New("refused"))
	tally.record(at(1500), at(2000), errors.New("reset"))
	tally.record(at(2100), at(2250), nil)
	tally.record(at(9000), at(9010), nil)
	if want := (Tally{Requests: 5, Failed: 2, LongestPause: 1.25, FirstError: "refused"}); tally != want {
		t.Errorf("the tally is %+v", tally)
	}
}

func TestOnlyErrorsOfTheServerFail(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "/broken")
		w.WriteHeader(map[string]int{"/": 200, "/moved": 302, "/private": 401, "/broken": 502}[r.URL.Path])
	}))
	defer server.Close()
	v := NewVisitor("")
	for _, answer := range v.Try(t.Context(), []string{server.URL, server.URL + "/moved", server.URL + "/private"}) {
		if answer.Error != "" {
			t.Errorf("%+v", answer)
		}
	}
	if answer := v.Try(t.Context(), []string{server.URL + "/broken"})[0]; answer.Error != "status 502" {
		t.Errorf("%+v", answer)
	}
	v.Avoid([]netip.Addr{netip.MustParseAddr("127.0.0.1")})
	if answer := v.Try(t.Context(), []string{server.URL})[0]; !strings.Contains(answer.Error, errOff.Error()) {
		t.Errorf("the drained machine was asked: %+v", answer)
	}
}

func TestURLsAreAskedUntilTheWorkEnds(t *testing.T) {
	var requests atomic.Int32
	third := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		switch requests.Add(1) {
		case 2:
			w.WriteHeader(http.StatusServiceUnavailable)
		case 3:
			close(third)
		}
	}))
	defer server.Close()
	failure := errors.New("the work has failed")
	tallies, err := NewVisitor("").During(t.Context(), []string{server.URL}, func() error {
		<-third
		return failure
	})
	got := tallies[0]
	if !errors.Is(err, failure) || got.Requests != int(requests.Load()) || got.Failed != 1 || got.LongestPause < 0.1 {
		t.Errorf("%+v, %v", got, err)
	}
}

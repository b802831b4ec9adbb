package metrics

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"waypoint/errs"
)

// slowClient reads nothing until it may.
type slowClient struct {
	*httptest.ResponseRecorder
	reading, may chan struct{}
}

func (c slowClient) Write(data []byte) (int, error) {
	close(c.reading)
	<-c.may
	return c.ResponseRecorder.Write(data)
}

func TestSlowClientDoesNotDelayOthers(t *testing.T) {
	handler := buffered(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain")
		w.WriteHeader(http.StatusTeapot)
		for range 2 {
			_, _ = w.Write([]byte("part "))
		}
	}))
	client := slowClient{httptest.NewRecorder(), make(chan struct{}), make(chan struct{})}
	served := make(chan struct{})
	go func() {
		defer close(served)
		handler.ServeHTTP(client, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	}()
	<-client.reading
	other := httptest.NewRecorder()
	handler.ServeHTTP(other, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	close(client.may)
	<-served
	for _, got := range []*httptest.ResponseRecorder{client.ResponseRecorder, other} {
		if got.Code != http.StatusTeapot || got.Body.String() != "part part " || got.Header().Get("Content-Type") != "text/plain" {
			t.Errorf("a client got %d %v %q", got.Code, got.Header(), got.Body)
		}
	}
}

func TestRefusalsHaveTheStatusOfTheirKind(t *testing.T) {
	for _, c := range []struct {
		err  error
		want int
	}{
		{nil, http.StatusOK},
		{errs.New(errs.Unauthenticated, "no token"), http.StatusUnauthorized},
		{errs.New(errs.PermissionDenied, "a runner"), http.StatusForbidden},
		{errs.New(errs.Unavailable, "no leader"), http.StatusServiceUnavailable},
	} {
		var header string
		handler := authorized(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), func(_ context.Context, h string) error {
			header = h
			return c.err
		})
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/metrics", nil)
		r.Header.Set("Authorization", "Bearer x")
		handler.ServeHTTP(w, r)
		if w.Code != c.want || header != "Bearer x" {
			t.Errorf("%v: status %d, want %d; the header was %q", c.err, w.Code, c.want, header)
		}
	}
}

package registry

import (
	"context"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

func TestReferencesAreNotChecked(t *testing.T) {
	digest := "sha256:" + strings.Repeat("a", 64)
	for _, c := range []struct {
		body   RefBody
		name   string
		values map[string]string
	}{
		{RefBody{Image: "nginx"}, "nginx:latest", map[string]string{"image": "nginx", "tag": "latest"}},
		{RefBody{Image: "nginx", Tag: "1.27"}, "nginx:1.27", map[string]string{"image": "nginx", "tag": "1.27"}},
		{RefBody{Image: "10.0.0.1:5000/a/b:2"}, "10.0.0.1:5000/a/b:2", map[string]string{"image": "10.0.0.1:5000/a/b", "tag": "2"}},
		{RefBody{Image: "10.0.0.1:5000/a@" + digest}, "10.0.0.1:5000/a@" + digest, map[string]string{"image": "10.0.0.1:5000/a", "digest": digest}},
		{RefBody{Image: "a:1@" + digest}, "a:1", map[string]string{"image": "a", "tag": "1", "digest": digest}},
	} {
		made, err := Ref{}.Build(context.Background(), &plugin.BuildRequest{Body: body{c.body}})
		must.NoError(t, err)
		want := plugin.Image{Name: c.name, Digest: c.values["digest"], Pushed: true}
		if *made.Image != want || !maps.Equal(made.Values, c.values) || made.HostBound {
			t.Errorf("%+v: %+v, %v", c.body, made.Image, made.Values)
		}
	}
	if _, err := (Ref{}).Build(context.Background(), &plugin.BuildRequest{Body: body{RefBody{Image: "Not valid"}}}); !errs.Is(err, errs.Invalid) {
		t.Errorf("invalid name: %v", err)
	}
}

func TestCanceledPullSaysSo(t *testing.T) {
	noLogins(t)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, err := Pull{}.Build(ctx, &plugin.BuildRequest{Body: body{PullBody{Image: newServer(t).host + "/web"}}})
	if !errs.Is(err, errs.Canceled) {
		t.Error(err)
	}
}

// lines is a writer that passes on what is written.
type lines chan string

func (l lines) Write(p []byte) (int, error) {
	l <- string(p)
	return len(p), nil
}

func TestLongUploadsReportTheirProgress(t *testing.T) {
	m := &meter{next: roundTripper(func(r *http.Request) (*http.Response, error) {
		_, err := io.Copy(io.Discard, r.Body)
		return nil, err
	})}
	output := make(lines, 1)
	defer m.report(output, time.Millisecond)()
	req, err := http.NewRequest(http.MethodPatch, "http://localhost", strings.NewReader(strings.Repeat("x", 1_200_000)))
	must.NoError(t, err)
	_, err = m.RoundTrip(req)
	must.NoError(t, err)
	for line := range output { // a first one may come before all is sent
		if line == "1.2 MB sent\n" {
			break
		}
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

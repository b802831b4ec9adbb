package registry

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// The stand-ins answer as ECR, nginx and MinIO do.
func TestWordsOfTheRegistryReachTheUser(t *testing.T) {
	const missing = "The repository with name 'web' does not exist in the registry with id '123456789012'"
	const noRepository = `{"errors":[{"code":"NAME_UNKNOWN","message":"` + missing + `"}]}`
	for name, c := range map[string]struct {
		status int
		answer string
		paths  string // a part of those that get the answer; default: all of the repository
		hangUp bool   // at the start of an upload
		pull   bool
		want   []string
	}{
		"push without a repository": {status: 404, answer: noRepository, want: []string{missing, "create the repository"}},
		"closed connection":         {status: 404, answer: noRepository, hangUp: true, want: []string{missing, "create the repository"}},
		"pull without a repository": {status: 404, answer: noRepository, pull: true, want: []string{missing, "check image and tag"}},
		"refused HEAD": {
			status: 403, answer: `{"errors":[{"code":"DENIED","message":"Your authorization token has expired."}]}`,
			want: []string{"DENIED: Your authorization token has expired.", "docker login"},
		},
		"page of a proxy": {
			status: 413, paths: "/uploads/", answer: "<html>\r\n<h1>Too Large</h1>\r\n<center>nginx\x1b</center>" + strings.Repeat("<p>padding</p>", 1000),
			want: []string{"Too Large nginx padding"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // the library tries again for seconds after a closed connection
			handler := newHandler()
			image := serve(t, "127.0.0.1", (*httptest.Server).Start, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case c.hangUp && r.Method == http.MethodPost:
					panic(http.ErrAbortHandler)
				case strings.Contains(r.URL.Path, cmp.Or(c.paths, "/web/")):
					http.Error(w, c.answer, c.status)
				default:
					handler.ServeHTTP(w, r)
				}
			})) + "/web"
			var err error
			if c.pull {
				_, err = Pull{}.Build(t.Context(), &plugin.BuildRequest{Body: body{PullBody{Image: image, Username: user, Password: password}}, Output: io.Discard})
			} else {
				_, err = push(t, engine{"web:1": newImage(t)}, built(), PushBody{Image: image, Username: user, Password: password})
			}
			for _, want := range c.want {
				if !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), want) || len(err.Error()) > 2*maxErrorLength {
					t.Errorf("want %q in %v", want, err)
				}
			}
		})
	}
}

func TestErrorsShowNeitherSignaturesNorAliases(t *testing.T) {
	got := readable(errors.New(`Head "http://10.0.0.7` + aliasSuffix + `:9000/bucket/data?X-Amz-Credential=key&X-Amz-Signature=secret": connection refused`))
	if want := `Head "http://10.0.0.7:9000/bucket/data": connection refused`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

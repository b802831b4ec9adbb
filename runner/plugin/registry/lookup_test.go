package registry

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

func (s *server) query(t *testing.T, repository string) Query {
	encoded, err := encodeLogin(user, password, "", nil)
	must.NoError(t, err)
	return Query{Image: s.host + "/" + repository, Login: encoded}
}

func TestLookupAsksOnceAndPullsNothing(t *testing.T) {
	s := newServer(t)
	want, err := s.add(t, "web:1.0").Digest()
	must.NoError(t, err)
	s.add(t, "web:1.1")
	before := s.count("HEAD", "/1.0")
	var l Lookup
	for range 2 {
		digest, err := l.Digest(t.Context(), s.query(t, "web:1.0"))
		must.NoError(t, err)
		newer, err := l.NewerVersions(t.Context(), s.query(t, "web:1.0"), "1.1")
		if digest != want.String() || !slices.Equal(newer, []string{"1.1"}) {
			t.Errorf("got %s, %v and %v", digest, newer, err)
		}
	}
	if s.count("HEAD", "/1.0") != before+1 || s.count("GET", "/list") != 1 || s.count("GET", "/1.0")+s.count("GET", "/1.1") != 0 {
		t.Errorf("the requests are %v", s.requests)
	}
}

func TestLookupSharesNoAnswerWithAConfinedApp(t *testing.T) {
	s := newServer(t)
	s.add(t, "web")
	t.Setenv(envLogins, fmt.Sprintf(`{"auths": {%q: {"username": %q, "password": %q}}}`, s.host, user, password))
	var l Lookup
	_, err := l.Digest(t.Context(), Query{Image: s.host + "/web"})
	must.NoError(t, err)
	if _, err := l.Digest(plugin.WithoutLogins(t.Context(), "shop"), Query{Image: s.host + "/web"}); !errs.Is(err, errs.Invalid) {
		t.Errorf("without a login: %v", err)
	}
}

func TestABuildForAnotherPlatformIsNoNewBuild(t *testing.T) {
	s := newServer(t)
	publish := func(own v1.Image) string {
		on := func(architecture string, i v1.Image) mutate.IndexAddendum {
			return mutate.IndexAddendum{Add: i, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: architecture}}}
		}
		index := mutate.AppendManifests(empty.Index, on("other", newImage(t)), on(runtime.GOARCH, own))
		must.NoError(t, remote.WriteIndex(s.tag(t, "web:1"), index, login))
		digest, err := new(Lookup).Digest(t.Context(), s.query(t, "web:1"))
		must.NoError(t, err)
		return digest
	}
	own := newImage(t)
	single, err := own.Digest()
	must.NoError(t, err)
	first, gone := publish(own), "sha256:"+strings.Repeat("0", 64)
	for other, want := range map[string]bool{publish(own): true, single.String(): true, publish(newImage(t)): false, gone: false} {
		if other == first || new(Lookup).SameBuild(t.Context(), s.query(t, "web:1"), other, first) != want {
			t.Errorf("%s and %s: want %t", first, other, want)
		}
	}
}

func TestListsOfTagsArePagedAndBounded(t *testing.T) {
	host := serve(t, "127.0.0.1", (*httptest.Server).Start, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		last, _ := strconv.Atoi(r.FormValue("last"))
		if last < 3 || strings.Contains(r.URL.Path, "endless") {
			w.Header().Set("Link", fmt.Sprintf(`<%s?last=%d>; rel="next"`, r.URL.Path, last+1))
		}
		fmt.Fprintf(w, `{"tags": ["%d"]}`, last+1)
	}))
	var l Lookup
	if newer, err := l.NewerVersions(t.Context(), Query{Image: host + "/web:1"}, "4"); !slices.Equal(newer, []string{"4"}) {
		t.Errorf("got %v and %v", newer, err)
	}
	if _, err := l.NewerVersions(t.Context(), Query{Image: host + "/endless:1"}); !errs.Is(err, errs.Exhausted) {
		t.Errorf("an endless list: %v", err)
	}
}

// serveTags lists tags in their order, in pages. It counts the pages.
func serveTags(t *testing.T, tags []string, pageSize int) (host string, pages *atomic.Int64) {
	positions := map[string]int{}
	for i, tag := range tags {
		positions[tag] = i + 1
	}
	pages = new(atomic.Int64)
	return serve(t, "127.0.0.1", (*httptest.Server).Start, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v2/" {
			return
		}
		pages.Add(1)
		page := tags[positions[r.FormValue("last")]:]
		if len(page) > pageSize {
			page = page[:pageSize]
			w.Header().Set("Link", fmt.Sprintf(`<%s?last=%s>; rel="next"`, r.URL.Path, page[pageSize-1]))
		}
		fmt.Fprintf(w, `{"tags": ["%s"]}`, strings.Join(page, `", "`))
	})), pages
}

func TestAVersionIsFoundAfterManyOtherTags(t *testing.T) {
	var tags []string
	for i := range 210_000 {
		tags = append(tags, fmt.Sprintf("a%06x", i))
	}
	host, _ := serveTags(t, append(tags, "v2.1.0"), 1000)
	newer, err := new(Lookup).NewerVersions(t.Context(), Query{Image: host + "/photos:v2.0.0"}, "v2.1.0")
	if err != nil || !slices.Equal(newer, []string{"v2.1.0"}) {
		t.Errorf("got %v and %v", newer, err)
	}
}

func TestALongListByAgeGoesOnAtTheServingTag(t *testing.T) {
	var tags []string
	for i := range 100 {
		tags = append(tags, fmt.Sprint("v", i))
	}
	for serving, want := range map[string]int64{"v95": pagesBeforeSkip + 2, "v3": 50} {
		host, pages := serveTags(t, tags, 2)
		puller, err := remote.NewPuller()
		must.NoError(t, err)
		ref, err := parse("docker-pull", host+"/photos")
		must.NoError(t, err)
		got, err := tagList{skipTo: serving}.read(t.Context(), puller, ref)
		must.NoError(t, err)
		later := tags[slices.Index(tags, serving)+1:]
		if pages.Load() != want || !slices.Equal(got[len(got)-len(later):], later) {
			t.Errorf("from %s: %d pages have %v", serving, pages.Load(), got)
		}
	}
}

func TestNewerVersionsHaveRecentImagesForThisMachine(t *testing.T) {
	s := newServer(t)
	for tag, year := range map[string]int{"3.0": 2025, "3.1": 2025, "16.04": 2017} {
		dated, err := mutate.CreatedAt(newImage(t), v1.Time{Time: time.Date(year, 5, 1, 0, 0, 0, 0, time.UTC)})
		must.NoError(t, err)
		must.NoError(t, remote.Write(s.tag(t, "web:"+tag), dated, login))
	}
	foreign := mutate.IndexAddendum{Add: newImage(t), Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "windows"}}}
	must.NoError(t, remote.WriteIndex(s.tag(t, "web:3.2"), mutate.AppendManifests(empty.Index, foreign), login))
	newer, err := new(Lookup).NewerVersions(t.Context(), s.query(t, "web:3.0"))
	if err != nil || !slices.Equal(newer, []string{"3.1"}) {
		t.Errorf("got %v and %v", newer, err)
	}
}

func TestDigestComesFromGetIfHeadHasNone(t *testing.T) {
	const manifest = `{"schemaVersion": 2}`
	want, _, err := v1.SHA256(strings.NewReader(manifest))
	must.NoError(t, err)
	for _, status := range []int{http.StatusOK, http.StatusMethodNotAllowed} {
		host := serve(t, "127.0.0.1", (*httptest.Server).Start, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/vnd.oci.image.manifest.v1+json")
			if r.Method == http.MethodHead {
				w.WriteHeader(status)
			}
			fmt.Fprint(w, manifest)
		}))
		if got, err := new(Lookup).Digest(t.Context(), Query{Image: host + "/web"}); got != want.String() {
			t.Errorf("after HEAD with status %d: got %q and %v", status, got, err)
		}
	}
}

func TestLookupStopsAtARateLimit(t *testing.T) {
	inAnHour := time.Now().Add(time.Hour).UTC().Format(http.TimeFormat)
	for header, want := range map[string]int64{"": 2, "3600": 1, inAnHour: 1, "1": 2} {
		var requests atomic.Int64
		host := serve(t, "127.0.0.1", (*httptest.Server).Start, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/v2/" {
				requests.Add(1)
				w.Header().Set("Retry-After", header)
				w.WriteHeader(http.StatusTooManyRequests)
			}
		}))
		var l Lookup
		began := time.Now()
		for _, repository := range []string{"/web", "/worker"} {
			if _, err := l.Digest(t.Context(), Query{Image: host + repository}); err == nil || !strings.Contains(err.Error(), "rate limit") {
				t.Errorf("Retry-After %q: %v", header, err)
			}
		}
		if took := time.Since(began); requests.Load() != want || (want > 1 && took < time.Second) {
			t.Errorf("Retry-After %q: %d requests in %s, want %d", header, requests.Load(), took, want)
		}
	}
}

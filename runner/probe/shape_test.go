package probe

import (
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func answerOf(status int, mediaType, body string) Answer {
	response := &http.Response{Header: http.Header{"Content-Type": {mediaType}}, Body: io.NopCloser(strings.NewReader(body))}
	return Answer{Status: status, shape: readShape(response)}
}

func html(text string, times int) Answer {
	return answerOf(http.StatusOK, "text/html; charset=utf-8", strings.Repeat(text, times))
}

// site has answers by path. The key "*" stands for all others.
type site map[string]Answer

func judged(before, after site) (paths []Path) {
	for _, name := range slices.Sorted(maps.Keys(before)) {
		answer, isKnown := after[name]
		if !isKnown {
			answer = after["*"]
		}

		p := Path{App: "web", URL: shop + name}
		p.SetBefore(before[name])
		p.SetAfter(answer)
		paths = append(paths, p)
	}
	Judge(paths)
	return paths
}

func TestAStartIsRecognizedByItsAnswers(t *testing.T) {
	health := answerOf(200, "application/json", `{"status":"ok"}`)
	list := answerOf(200, "application/json", strings.Repeat("1,", 999))
	notice, missing := html("Starting up", 1), answerOf(404, "text/html", "Cannot GET")
	pages := site{"/": html("home", 500), "/about": html("about", 700), "/cart": html("cart", 900)}
	for name, c := range map[string]struct {
		before, after site
		want          string
	}{
		"other texts":               {pages, site{"/": html("a", 900), "/about": html("b", 990), "/cart": html("c", 600)}, ""},
		"one page has become short": {pages, site{"/": pages["/"], "/about": notice, "/cart": pages["/cart"]}, ""},
		"one page is gone":          {pages, site{"/": pages["/"], "/about": missing, "/cart": pages["/cart"]}, ""},
		"an empty list":             {site{"/": list}, site{"/": answerOf(200, "application/json", "[]")}, ""},
		"a richer page":             {site{"/": answerOf(200, "text/plain", "hello")}, site{"/": pages["/"]}, ""},
		"a lost nonce":              {site{"/": html("a", 900), "/b": html("b", 900)}, site{"*": html("c", 900)}, ""},
		"one line":                  {pages, site{"*": notice}, "starting"},
		"one line for the only one": {site{"/": pages["/"]}, site{"*": notice}, "starting"},
		"one line beside health":    {site{"/": pages["/"], "/up": health}, site{"*": notice, "/up": health}, "starting"},
		"one line for an API":       {site{"/": list}, site{"*": notice}, "starting"},
		"one large page for all":    {pages, site{"*": html("back soon", 900)}, "starting"},
		"maintenance":               {pages, site{"*": answerOf(503, "text/html", "")}, "starting"},
		"no routes":                 {pages, site{"*": missing}, "away"},
	} {
		paths, got := judged(c.before, c.after), ""
		if IsMostlyAway(paths) {
			got = "away"
		}
		if IsStarting(paths) {
			got = "starting"
		}
		if got != c.want || (got != "" && Objection(paths) == "") {
			t.Errorf("%s: got %q with the objection %q, want %q", name, got, Objection(paths), c.want)
		}
	}
}

func TestAnAppWithTheSameAnswersIsNeverStarting(t *testing.T) {
	answers := rapid.Custom(func(t *rapid.T) Answer {
		status := rapid.SampledFrom([]int{0, 200, 204, 404, 503}).Draw(t, "status")
		mediaType := rapid.SampledFrom([]string{"", "text/html", "image/png", "text/event-stream"}).Draw(t, "type")
		return answerOf(status, mediaType, strings.Repeat("x", rapid.IntRange(0, 2*maxBody).Draw(t, "size")))
	})
	rapid.Check(t, func(t *rapid.T) {
		same := rapid.MapOfN(rapid.StringMatching(`/[a-c]{0,2}`), answers, 1, 8).Draw(t, "site")
		if paths := judged(same, same); IsStarting(paths) || IsMostlyAway(paths) || Objection(paths) != "" {
			t.Fatalf("got %+v", paths)
		}
	})
}

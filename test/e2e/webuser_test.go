package e2e

import (
	"bufio"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
)

// webUser uses the pages of "waypoint ui" like a browser without scripts.
type webUser struct {
	t       *testing.T
	cluster *harness.Cluster
	client  *http.Client
	at      *url.URL
	page    string
}

func newWebUser(t *testing.T, c *harness.Cluster, flags ...string) *webUser {
	cmd := c.Command(t.Context(), append([]string{"ui", "-no-open"}, flags...)...)
	out, err := cmd.StdoutPipe()
	must.NoError(t, err)
	must.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // The end of the test has killed it.
	link, err := bufio.NewReader(out).ReadString('\n')
	must.NoError(t, err)
	jar, err := cookiejar.New(nil)
	must.NoError(t, err)
	w := &webUser{t: t, cluster: c, client: &http.Client{Jar: jar}}
	w.load(w.client.Get(strings.TrimSpace(link)))
	return w
}

func (w *webUser) load(answer *http.Response, err error) {
	w.t.Helper()
	must.NoError(w.t, err)
	defer answer.Body.Close()
	page, err := io.ReadAll(answer.Body)
	must.NoError(w.t, err)
	w.at, w.page = answer.Request.URL, html.UnescapeString(string(page))
}

func (w *webUser) address(path string) string { return "http://" + w.at.Host + path }

func (w *webUser) open(path string) {
	w.t.Helper()
	w.load(w.client.Get(w.address(path)))
}

// find returns the last group of the first match of a pattern, which the page must have.
func (w *webUser) find(pattern string) string {
	w.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(w.page)
	if match == nil {
		w.t.Fatalf("%s lacks %s:\n%s", w.at, pattern, w.page)
	}
	return match[len(match)-1]
}

func (w *webUser) follow(link string) {
	w.t.Helper()
	w.open(w.find(`href="([^"]*)"[^>]*>` + link + `</a>`))
}

func (w *webUser) press(button string) {
	w.t.Helper()
	w.load(w.client.PostForm(w.address(w.find(`action="([^"]*)"><button[^>]*>`+button)), nil))
}

// send sends the dialog that is open.
func (w *webUser) send(fields url.Values) {
	w.t.Helper()
	fields.Set("subject", w.find(`name="subject" value="([^"]*)"`))
	w.load(w.client.PostForm(w.at.String(), fields))
}

// backUp presses "Back up now", and waits until the timeline begins with another backup.
func (w *webUser) backUp() {
	w.t.Helper()
	const newest = `href="([^"]*)"[^>]*>Restore</a>`
	before := w.find(newest)
	w.press("Back up now")
	must.NoError(w.t, harness.Until(w.t.Context(), 2*time.Minute, func() error {
		w.open(w.at.RequestURI())
		if w.find(newest) == before {
			return fmt.Errorf("there is no new backup:\n%s", w.page)
		}
		return nil
	}))
}

// awaitJob waits for the success of the job whose page is open.
func (w *webUser) awaitJob() {
	w.t.Helper()
	w.find(`data-stream="job"`)
	mustRun(w.t, w.cluster, w.t.Context(), "job", "watch", strings.TrimPrefix(w.at.Path, "/jobs/"))
	w.open(w.at.Path)
}

//go:build hosts && apps

package hosts

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"waypoint/internal/task"
	"waypoint/test/must"
)

const (
	realLogin    = "owner@example.com"
	realPassword = "Correct-horse-9"
	// recordLength is what the shortest field takes of a record's name.
	recordLength = 20
)

// realCompose takes the name of a program, its tag, and further lines for the service and after it.
const realCompose = `services:
  %[1]s:
    image: ` + registryAddr + `/%[1]s:%[2]s
    restart: always
    ports: ["8080:8080"]
    volumes: ["data:/data"]
%[3]s
volumes: {data: {}, rows: {}}
`

// TestRealPrograms takes programs that nobody here has written through weekly updates, under visitors who write.
func TestRealPrograms(t *testing.T) {
	l := startNetwork(t)
	l.do("cap", "12G", "8000", "60G")
	l.Add(Ready, "a")
	l.Waypoint("machine", "init", "root@a", "-domain="+Domain)
	serveRegistry(l)
	in := newInbox(l)

	for _, program := range []struct {
		name string
		run  func(*realSite)
	}{
		{"miniflux", updateMiniflux}, {"pocketbase", updatePocketBase}, {"meilisearch", updateMeilisearch},
		{"ghost", updateGhost}, {"n8n", updateN8n},
	} {
		subtest(l, program.name, func(l *Lab) {
			jar, err := cookiejar.New(nil)
			must.NoError(l.t, err)
			program.run(&realSite{Lab: l, name: program.name, inbox: in, jar: jar})
			l.Waypoint("destroy", "-project="+program.name, "-auto-approve")
		})
	}
}

// updateMiniflux has a migration that moves removed entries to a table of tombstones, and drops their enclosures.
func updateMiniflux(s *realSite) {
	minifluxImage.publish(s.Lab, "2.2.19", "2.2.19", nil)
	s.deploy("2.2.19", `    depends_on: [db]
    environment:
      {DATABASE_URL: "postgres://postgres:secret@db/postgres?sslmode=disable", RUN_MIGRATIONS: 1, CREATE_ADMIN: 1,
       ADMIN_USERNAME: owner, ADMIN_PASSWORD: `+realPassword+`, FETCHER_ALLOW_PRIVATE_NETWORKS: 1}
  db:
    image: postgres:15
    environment: {POSTGRES_PASSWORD: secret}
    volumes: ["rows:/var/lib/postgresql/data"]`)
	s.authorization = "Basic " + base64.StdEncoding.EncodeToString([]byte("owner:"+realPassword))
	s.pages = []string{"", "healthcheck"}
	s.records = records{"v1/categories", `{"title": %q}`, "v1/categories"}

	s.await("POST", "v1/feeds", fmt.Sprintf(`{"feed_url": %q, "category_id": 1}`, serveFeed(s.Lab, 300)))
	var ids []int
	for id := 1; id <= 200; id++ {
		ids = append(ids, id)
	}
	listed, err := json.Marshal(ids)
	must.NoError(s.t, err)
	s.await("PUT", "v1/entries", fmt.Sprintf(`{"entry_ids": %s, "status": "removed"}`, listed))

	minifluxImage.publish(s.Lab, "2.3.6", "2.3.6", nil)
	s.passWeek("succeeded", "miniflux:2.3.6")
}

// serveFeed returns the URL of a podcast.
func serveFeed(l *Lab, episodes int) string {
	feed := `<rss version="2.0"><channel><title>Talks</title>`
	for i := range episodes {
		feed += fmt.Sprintf(`<item><guid>%d</guid><title>Talk</title><link>http://talks.test/%[1]d</link>`+
			`<enclosure url="http://talks.test/%[1]d.mp3" type="audio/mpeg" length="9"/></item>`, i)
	}

	send := func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, feed, "</channel></rss>") }
	server := &httptest.Server{Listener: l.Listen(), Config: &http.Server{Handler: http.HandlerFunc(send)}}
	server.Start()
	l.t.Cleanup(server.Close)
	return server.URL
}

// updatePocketBase has a hook of its owner, which the next minor version of 0.x no longer runs.
func updatePocketBase(s *realSite) {
	hook := map[string][]byte{"hooks/main.pb.js": []byte(`onRecordAfterCreateRequest((e) => console.log("noted"))`)}
	pocketbaseImage.publish(s.Lab, "0.22.21", "0.22.21", hook)
	s.deploy("0.22.21", "")
	s.pages = []string{"api/health", "_/"}
	s.records = records{"api/collections/notes/records", `{"title": %q}`, "api/collections/notes/records?perPage=500&page=PAGE"}

	s.await("POST", "api/admins", fmt.Sprintf(`{"email": %q, "password": %q, "passwordConfirm": %[2]q}`, realLogin, realPassword))
	var login struct{ Token string }
	answer := s.await("POST", "api/admins/auth-with-password", fmt.Sprintf(`{"identity": %q, "password": %q}`, realLogin, realPassword))
	must.NoError(s.t, json.Unmarshal([]byte(answer), &login))
	s.authorization = login.Token
	s.await("POST", "api/collections", `{"name": "notes", "schema": [{"name": "title", "type": "text"}], "listRule": "", "createRule": ""}`)

	pocketbaseImage.publish(s.Lab, "0.28.2", "0.28.2", hook)
	s.passWeek("was held back", "pocketbase:0.28.2", "logs a new error")
}

// updateMeilisearch has a version that refuses the old files. No tag or label shows that it is another major version.
func updateMeilisearch(s *realSite) {
	meilisearchImage.publish(s.Lab, "0.27.1", "latest", nil)
	s.deploy("latest", "")
	s.pages = []string{"", "health"}
	s.records = records{"indexes/books/documents", `[{"id": %q}]`, "indexes/books/documents?limit=99999"}

	meilisearchImage.publish(s.Lab, "1.5.1", "latest", nil)
	s.passWeek("was held back", "incompatible")
}

// updateGhost answers 503 while it migrates.
func updateGhost(s *realSite) {
	ghostImage.publish(s.Lab, "6.0.0", "6.0.0", nil)
	s.deploy("6.0.0", `    environment: {url: "`+urlOf("ghost")+`"}`)
	s.pages = []string{"", "about/", "rss/", "sitemap.xml"}
	s.records = records{"ghost/api/admin/tags/", `{"tags": [{"name": %q}]}`, "ghost/api/admin/tags/?limit=100&fields=name&page=PAGE"}

	s.await("POST", "ghost/api/admin/authentication/setup/",
		fmt.Sprintf(`{"setup": [{"name": "Owner", "email": %q, "password": %q, "blogTitle": "Blog"}]}`, realLogin, realPassword))
	s.await("POST", "ghost/api/admin/session/", fmt.Sprintf(`{"username": %q, "password": %q}`, realLogin, realPassword))

	ghostImage.publish(s.Lab, "6.10.0", "6.10.0", nil)
	s.passWeek("succeeded", "ghost:6.10.0")
}

// slowFailure is a file for n8n that adds a migration, which fails after a minute.
const slowFailure = `const { sqliteMigrations } = require("./index.js");
sqliteMigrations.push(class SlowFailure1999999999999 {
	async up() {
		await new Promise((resolve) => setTimeout(resolve, 60000));
		throw new Error("the last migration has failed");
	}
});
`

// updateN8n answers all requests with 200 while it migrates, and then with 404.
func updateN8n(s *realSite) {
	n8nImage.publish(s.Lab, "1.104.2", "1.104.2", nil)
	s.deploy("1.104.2", "")
	s.pages = []string{"", "signin", "healthz"}
	s.records = records{"rest/tags", `{"name": %q}`, "rest/tags"}

	awaitText(s.Lab, "a", urlOf("n8n")+"rest/settings", "userManagement")
	s.await("POST", "rest/owner/setup", fmt.Sprintf(`{"email": %q, "firstName": "O", "lastName": "W", "password": %q}`, realLogin, realPassword))

	n8nImage.publish(s.Lab, "1.123.81", "1.123.81", nil)
	s.passWeek("succeeded", "n8n:1.123.81")

	const script = "/app/node_modules/@n8n/db/dist/migrations/sqlite/slow.js"
	failing := n8nImage
	failing.command = "export NODE_OPTIONS=--require=" + script + "; " + failing.command
	failing.publish(s.Lab, "1.123.81", "1.124.0", map[string][]byte{script[1:]: []byte(slowFailure)})
	s.passWeek("was held back", "n8n:1.124.0", "the last migration has failed")
}

// records says how a program takes and lists records.
type records struct {
	writePath, body string // the body takes a name
	listPath        string // may have PAGE in place of a number
}

// realSite is a program in a project of its name. It is an App.
type realSite struct {
	*Lab
	name  string
	inbox *inbox

	jar           http.CookieJar
	authorization string
	pages         []string // that visitors read
	records       records
}

func (s *realSite) deploy(tag, more string) {
	upIn(s.Lab, s.name, map[string]string{"compose.yaml": fmt.Sprintf(realCompose, s.name, tag, more)})
}

// call succeeds for any status 2xx, as a client would.
func (s *realSite) call(ctx context.Context, client *http.Client, method, path, body string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, urlOf(s.name)+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header.Set("Accept", "*/*") // Without it, n8n has no pages but the first.
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Origin", strings.TrimSuffix(urlOf(s.name), "/"))
	if s.authorization != "" {
		req.Header.Set("Authorization", s.authorization)
	}

	withCookies := *client
	withCookies.Jar = s.jar
	resp, err := withCookies.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s /%s: %s: %.200s", method, path, resp.Status, text)
	}
	return string(text), err
}

// await repeats a call until it succeeds.
func (s *realSite) await(method, path, body string) (answer string) {
	s.t.Helper()
	s.Until(3*time.Minute, func() (err error) {
		answer, err = s.call(s.t.Context(), newClient(s.Dial), method, path, body)
		return err
	})
	return answer
}

func (s *realSite) Write(ctx context.Context, client *http.Client, name string) error {
	_, err := s.call(ctx, client, "POST", s.records.writePath, fmt.Sprintf(s.records.body, name[:recordLength]))
	return err
}

func (s *realSite) Missing(ctx context.Context, client *http.Client, names []string) ([]string, error) {
	const maxPages = 20
	missing := slices.Clone(names)
	for page := 1; page <= maxPages && len(missing) > 0; page++ {
		listed, err := s.call(ctx, client, "GET", strings.Replace(s.records.listPath, "PAGE", fmt.Sprint(page), 1), "")
		if err != nil {
			return nil, err
		}
		missing = slices.DeleteFunc(missing, func(name string) bool { return strings.Contains(listed, name[:recordLength]) })
	}
	return missing, nil
}

// passWeek waits for a weekly update, whose message must have an outcome and some texts. No write may be lost, and no
// visitor may notice a version that is held back.
func (s *realSite) passWeek(outcome string, texts ...string) {
	ledger := NewLedger(s, s.Dial)
	stopWriting := ledger.Start(s.t.Context(), time.Second, Addr("a"))
	defer stopWriting()
	stopReading := s.readPages()
	defer stopReading()

	began := time.Now()
	window := "-weekly=" + began.UTC().Add(65*time.Second).Format("Mon 15:04")
	s.Waypoint("update", "-project="+s.name, window, "-follow=minor", "-min-age=0s")
	awaitWeeklyUpdate(s.Lab, s.name, began)
	_, err := ledger.Await(s.t.Context(), 3, time.Now(), time.Minute)
	must.NoError(s.t, err)
	stopWriting()
	failures := slices.Concat(ledger.failures, stopReading())

	s.inbox.await(s.Lab, append(texts, "Weekly update of "+s.name+" "+outcome)...)
	confirmed, err := ledger.Verify(s.t.Context())
	s.t.Logf("%d writes were confirmed, and %d requests have failed: %.500q", confirmed, len(failures), strings.Join(failures, "; "))
	if err != nil {
		s.t.Error(err)
	}
	if outcome != "succeeded" && len(failures) > 0 {
		s.t.Errorf("visitors have noticed the version that was held back: %q", failures)
	}
}

// readPages visits the site without a login. The function that it returns ends that, and returns the failures.
func (s *realSite) readPages() (stop func() []string) {
	stranger := &realSite{name: s.name}
	var failures []string
	var reading task.WaitGroup
	ctx, cancel := context.WithCancel(s.t.Context())
	reading.Go(func() {
		for i := 0; task.Sleep(ctx, time.Second) == nil; i++ {
			if _, err := stranger.call(s.t.Context(), newClient(s.Dial), "GET", s.pages[i%len(s.pages)], ""); err != nil {
				failures = append(failures, err.Error())
			}
		}
	})

	return sync.OnceValue(func() []string {
		cancel()
		reading.Wait()
		return failures
	})
}

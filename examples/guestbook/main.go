// Guestbook is a web app that keeps its entries in the PostgreSQL at DATABASE_URL, and listens on PORT.
// If the directory /pictures exists, an entry can have a picture, which is a file there.
// It knows nothing about replicas or failover. Like any app whose database may restart, it tries again when it has lost
// its connection, unless that could make an entry twice.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html/template"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	timeout      = 5 * time.Second  // for one attempt at a request
	retryTimeout = 10 * time.Second // after which no further attempt begins
	retryPause   = 100 * time.Millisecond

	pictures = "/pictures" // has a file for each picture, named by the ID of its entry
	maxForm  = 4 << 20     // bytes
)

// errCommit marks a commit without an answer. The entry may exist, so the request must not be repeated.
var errCommit = errors.New("commit")

// Without the lock, replicas that create the table at the same time collide, in spite of IF NOT EXISTS.
const schema = `
SELECT pg_advisory_xact_lock(1);
CREATE TABLE IF NOT EXISTS entries (
	id      bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	name    text NOT NULL,
	message text NOT NULL,
	created timestamptz NOT NULL DEFAULT now()
)`

const page = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Guestbook</title>
<style>
  :root { color-scheme: light dark; font: 1.1rem/1.5 system-ui, sans-serif }
  body { max-width: 36rem; margin: 3rem auto; padding: 0 1rem; overflow-wrap: anywhere }
  form, label { display: grid; gap: .3rem }
  input, button { font: inherit; padding: .4rem .8rem }
  button { justify-self: start; margin: .5rem 0 1.5rem }
  article { border-top: 1px solid #8886; padding: .8rem 0 }
  article p { margin: 0 }
  img { max-width: 100%; max-height: 12rem }
  time { float: right; opacity: .7 }
</style>
<h1>Guestbook</h1>
<p>{{.Count}} {{if eq .Count 1}}entry{{else}}entries{{end}}</p>
<form method="post" enctype="multipart/form-data">
  <label>Name <input name="name" maxlength="80" required></label>
  <label>Message <input name="message" maxlength="500"></label>
  {{if .TakesPictures}}<label>Picture <input name="picture" type="file" accept="image/*"></label>{{end}}
  <button>Sign</button>
</form>
{{range .Newest -}}
<article><b>{{.Name}}</b> <time>{{.Created.UTC.Format "2 Jan 15:04:05 MST"}}</time><p>{{.Message}}</p>
{{- if .HasPicture}}<img src="/pictures/{{.ID}}" alt="A picture from {{.Name}}">{{end}}</article>
{{end -}}
</html>
`

type entry struct {
	ID            int64
	Name, Message string
	Created       time.Time
}

func (e entry) HasPicture() bool { return exists(picturePath(e.ID)) }

func picturePath(id int64) string { return fmt.Sprintf("%s/%d", pictures, id) }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

type guestbook struct {
	db       *pgxpool.Pool
	page     *template.Template
	hasTable atomic.Bool
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	url := os.Getenv("DATABASE_URL")
	if url == "" {
		return fmt.Errorf("set DATABASE_URL, such as %q", "postgres://localhost/guestbook")
	}
	db, err := pgxpool.New(ctx, url) // connects when it is used
	if err != nil {
		return fmt.Errorf("read DATABASE_URL: %w", err)
	}
	g := &guestbook{db: db, page: template.Must(template.New("").Parse(page))}

	mux := http.NewServeMux()
	mux.Handle("GET /{$}", g.withDatabase(g.show))
	mux.Handle("POST /{$}", g.withDatabase(g.sign))
	mux.Handle("GET /entries", g.withDatabase(g.list))
	mux.Handle("GET /pictures/{id}", http.StripPrefix("/pictures", http.FileServer(http.Dir(pictures))))
	// Restarting the app would not bring the database back.
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })

	server := &http.Server{Addr: ":" + cmp.Or(os.Getenv("PORT"), "3000"), Handler: mux, ReadTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	log.Printf("listening on %s", server.Addr)
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return server.Shutdown(context.WithoutCancel(ctx))
	}
}

// handler answers a request, or returns an error before it has written anything.
type handler func(http.ResponseWriter, *http.Request) error

// withDatabase repeats a handler while the database is away, and responds to its last error.
func (g *guestbook) withDatabase(handle handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, maxForm)
		// The body can be read only once. A form that is broken has no name, and is refused for that.
		_ = r.ParseMultipartForm(maxForm)
		deadline := time.Now().Add(retryTimeout)
		err := g.attempt(w, r, handle)
		for err != nil && !errors.Is(err, errCommit) && r.Context().Err() == nil && time.Now().Before(deadline) {
			time.Sleep(retryPause)
			err = g.attempt(w, r, handle)
		}
		if err != nil {
			log.Printf("%s %s: %v", r.Method, r.URL.Path, err)
			http.Error(w, "The database is not available. Try again in a moment.", http.StatusServiceUnavailable)
		}
	}
}

// attempt gives a handler the table and a time limit.
func (g *guestbook) attempt(w http.ResponseWriter, r *http.Request, handle handler) error {
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	if err := g.createTable(ctx); err != nil {
		return err
	}
	return handle(w, r.WithContext(ctx))
}

func (g *guestbook) createTable(ctx context.Context) error {
	if g.hasTable.Load() {
		return nil
	}
	if _, err := g.db.Exec(ctx, schema); err != nil {
		return fmt.Errorf("create the table: %w", err)
	}
	g.hasTable.Store(true)
	return nil
}

func (g *guestbook) show(w http.ResponseWriter, r *http.Request) error {
	var count int
	if err := g.db.QueryRow(r.Context(), "SELECT count(*) FROM entries").Scan(&count); err != nil {
		return err
	}
	newest, err := g.entries(r.Context(), "ORDER BY id DESC LIMIT 10")
	if err != nil {
		return err
	}
	data := map[string]any{"Count": count, "Newest": newest, "TakesPictures": exists(pictures)}
	_ = g.page.Execute(w, data) // It fails only if the visitor has left.
	return nil
}

// sign redirects to the page once the entry is committed.
func (g *guestbook) sign(w http.ResponseWriter, r *http.Request) error {
	name, message := strings.TrimSpace(r.PostFormValue("name")), strings.TrimSpace(r.PostFormValue("message"))
	if name == "" || !isLine(name, 80) || !isLine(message, 500) {
		http.Error(w, "Give a name of at most 80 characters and a message of at most 500, each on one line.", http.StatusBadRequest)
		return nil
	}
	picture, err := readPicture(r)
	if err != nil {
		http.Error(w, "The picture is refused: "+err.Error(), http.StatusBadRequest)
		return nil
	}
	err = g.db.AcquireFunc(r.Context(), func(conn *pgxpool.Conn) error {
		// A canceled query costs its connection. After an outage, the requests that have waited longest are about to be
		// given up, and would cost one after the other.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), timeout)
		defer cancel()
		return insert(ctx, conn, name, message, picture)
	})
	if err != nil {
		return err
	}
	http.Redirect(w, r, "/", http.StatusSeeOther)
	return nil
}

// readPicture returns the picture in a form, or nil if the form has none.
func readPicture(r *http.Request) ([]byte, error) {
	file, _, err := r.FormFile("picture")
	if errors.Is(err, http.ErrMissingFile) || errors.Is(err, http.ErrNotMultipart) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer file.Close()
	picture, err := io.ReadAll(file)
	switch {
	case err != nil:
		return nil, err
	case !exists(pictures):
		return nil, errors.New("this guestbook has no directory for pictures")
	case !strings.HasPrefix(http.DetectContentType(picture), "image/"):
		return nil, errors.New("the file is not an image")
	}
	return picture, nil
}

// insert uses a transaction, so that a failure before its commit certainly leaves no entry.
func insert(ctx context.Context, conn *pgxpool.Conn, name, message string, picture []byte) error {
	tx, err := conn.Begin(ctx)
	if err != nil {
		return err
	}
	defer tx.Rollback(ctx)
	var id int64
	row := tx.QueryRow(ctx, "INSERT INTO entries (name, message) VALUES ($1, $2) RETURNING id", name, message)
	if err := row.Scan(&id); err != nil {
		return err
	}
	if picture != nil {
		if err := os.WriteFile(picturePath(id), picture, 0o644); err != nil {
			return err
		}
	}
	if err := tx.Commit(ctx); err != nil {
		return fmt.Errorf("%w: %w", errCommit, err)
	}
	return nil
}

// list responds with a line for each entry: its ID, a tab and the name.
func (g *guestbook) list(w http.ResponseWriter, r *http.Request) error {
	all, err := g.entries(r.Context(), "ORDER BY id")
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	for _, e := range all {
		fmt.Fprintf(w, "%d\t%s\n", e.ID, e.Name)
	}
	return nil
}

func (g *guestbook) entries(ctx context.Context, order string) ([]entry, error) {
	rows, err := g.db.Query(ctx, "SELECT id, name, message, created FROM entries "+order)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[entry])
}

func isLine(text string, limit int) bool {
	return utf8.ValidString(text) && utf8.RuneCountInString(text) <= limit && !strings.ContainsFunc(text, unicode.IsControl)
}

// Package restic calls restic, release 0.14 or newer, in a container. It must not know the cluster, nor how that
// container is made.
package restic

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"waypoint/errs"
)

// Shell runs commands in the container, which has restic and the usual tools.
type Shell interface {
	Run(ctx context.Context, command, env []string, stdout, stderr io.Writer) (code int, err error)
}

// Repository is a repository, and how to reach it. Secrets are passed in the variables of single commands.
type Repository struct {
	Shell     Shell
	URL       string
	Passwords []string // the current one first, then earlier ones
	Env       []string // for the store: "AWS_ACCESS_KEY_ID=..."
	CA        string   // PEM; empty: the authorities of the image
	Cache     string   // directory
	Output    io.Writer

	password string // that has opened it
}

// Snapshot is a backup.
type Snapshot struct {
	ID   string    `json:"id"`
	Time time.Time `json:"time"`
	Tags []string  `json:"tags"`
}

// host is the host name of our snapshots, on whichever machine they are made. Others are left alone.
const host = "waypoint"

// launch starts restic, which takes certificates and a new password only as files.
const launch = `if [ -n "$CA" ]; then printf '%s\n' "$CA" >/tmp/ca.pem; set -- --cacert=/tmp/ca.pem "$@"; fi
	if [ -n "$NEW" ]; then printf %s "$NEW" >/dev/shm/new; set -- "$@" --new-password-file=/dev/shm/new; fi
	exec restic "$@"`

// exitError is a failure of restic. Release 0.14 has one exit code for nearly all, so only the text tells them apart.
type exitError struct {
	code  int
	lines []string // the last ones of standard error
	lost  string   // the first line about a file that exists and could not be read
}

func (e *exitError) Error() string {
	lines := e.lines
	if at := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "Fatal: ") }); at >= 0 {
		lines = lines[at : at+1]
	}
	if len(lines) == 0 {
		return fmt.Sprintf("restic exited with code %d", e.code)
	}
	return "restic: " + strings.TrimSuffix(strings.TrimPrefix(lines[len(lines)-1], "Fatal: "), ".")
}

// says reports whether err is a failure of restic with this text.
func says(err error, text string) bool {
	var exit *exitError
	return errors.As(err, &exit) && slices.ContainsFunc(exit.lines, func(line string) bool { return strings.Contains(line, text) })
}

// run calls restic. If a process that has ended has left a lock, it removes that and calls it again.
func (r *Repository) run(ctx context.Context, stdout io.Writer, env []string, args ...string) error {
	err := r.once(ctx, stdout, env, args...)
	if says(err, "already locked") {
		if err = r.once(ctx, io.Discard, nil, "unlock"); err == nil {
			err = r.once(ctx, stdout, env, args...)
		}
	}
	return err
}

func (r *Repository) once(ctx context.Context, stdout io.Writer, env []string, args ...string) error {
	const maxLines = 100
	exit := &exitError{}
	stderr := &lineWriter{each: func(line []byte) {
		if text := plain(line); text != "" {
			if strings.HasPrefix(text, unreadable) && !strings.Contains(text, "no such file") && !strings.Contains(text, `"Err":2}`) {
				exit.lost = cmp.Or(exit.lost, text)
			}
			exit.lines = append(exit.lines[max(0, len(exit.lines)-maxLines):], text)
		}
	}}
	env = slices.Concat(r.Env, env, []string{
		"RESTIC_REPOSITORY=" + r.URL, "RESTIC_PASSWORD=" + r.password, "RESTIC_CACHE_DIR=" + r.Cache, "RESTIC_PROGRESS_FPS=0.5", "CA=" + r.CA, "TZ=UTC",
	})
	var err error
	if exit.code, err = r.Shell.Run(ctx, append([]string{"sh", "-c", launch, "sh"}, args...), env, stdout, stderr); err != nil || exit.code == 0 {
		return err
	}
	stderr.each(stderr.rest)
	return exit
}

// plain returns a line of standard error as text. With --json, some of them are objects.
func plain(line []byte) string {
	var object struct {
		Message string          `json:"message"`
		Item    string          `json:"item"`
		Error   json.RawMessage `json:"error"`
	}
	switch {
	case json.Unmarshal(line, &object) != nil:
		return string(bytes.TrimSpace(line))
	case object.Error != nil:
		return unreadable + object.Item + ": " + string(object.Error)
	}
	first, rest, _ := strings.Cut(object.Message, "\n")
	if strings.Contains(rest, missing) {
		return first + " " + missing
	}
	return first
}

const (
	unreadable = "cannot read "
	missing    = "Is there a repository"
)

// lineWriter calls a function with each line.
type lineWriter struct {
	each func(line []byte)
	rest []byte
}

func (w *lineWriter) Write(p []byte) (int, error) {
	const maxLine = 1 << 20
	w.rest = append(w.rest, p...)
	for {
		line, rest, found := bytes.Cut(w.rest, []byte("\n"))
		if !found && len(line) < maxLine {
			return len(p), nil
		}
		w.each(line)
		w.rest = rest
	}
}

// Open finds the password that opens the repository, and returns the snapshots, oldest first. With prepare, it makes
// the repository if there is none, and replaces an earlier password by the current one.
func (r *Repository) Open(ctx context.Context, prepare bool) (list []Snapshot, err error) {
	for _, r.password = range r.Passwords {
		if list, err = r.snapshots(ctx); !says(err, "wrong password") {
			break
		}
	}
	switch {
	case says(err, "wrong password"):
		return nil, errs.New(errs.Conflict, `the backups there have another password: set it as "password" in the backup block, or choose another path in "to"`)
	case says(err, missing) && prepare:
		return nil, r.run(ctx, io.Discard, nil, "init") // which refuses if there is one after all
	case err == nil && prepare && r.password != r.Passwords[0]:
		if err := r.run(ctx, io.Discard, []string{"NEW=" + r.Passwords[0]}, "key", "passwd"); err != nil {
			return nil, fmt.Errorf("change the password: %w", err)
		}
		r.password = r.Passwords[0]
		fmt.Fprintln(r.Output, "the backups have the new password")
	}
	return list, err
}

func (r *Repository) snapshots(ctx context.Context) (list []Snapshot, err error) {
	err = r.query(ctx, &list, "snapshots", "--host="+host)
	slices.SortStableFunc(list, func(a, b Snapshot) int { return a.Time.Compare(b.Time) })
	return list, err
}

// query calls a command that only reads, and decodes the last line of its output.
func (r *Repository) query(ctx context.Context, answer any, args ...string) error {
	var out bytes.Buffer
	if err := r.run(ctx, &out, nil, append(args, "--json", "--no-lock")...); err != nil {
		return err
	}
	text := bytes.TrimSpace(out.Bytes())
	if err := json.Unmarshal(text[bytes.LastIndexByte(text, '\n')+1:], answer); err != nil {
		return errs.New(errs.Invalid, "decode the output of restic %s: %w; use an image with restic 0.14 or newer", args[0], err)
	}
	return nil
}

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

// Repository is a repository, and how to reach it. Secrets are passed only in the variables of single commands.
type Repository struct {
	Shell     Shell
	URL       string
	Passwords []string // the current password first, then earlier passwords
	Env       []string // variables for the store, such as "AWS_ACCESS_KEY_ID=..."
	CA        string   // the store's certificate authority as PEM; empty to trust the image's authorities
	Cache     string   // the directory for restic's cache
	Output    io.Writer
	UsedBytes uint64 // the room that the files of a backup take; with 0, Backup walks them once more to find that out

	password string // the password that Open has found to work
}

// Snapshot is a backup.
type Snapshot struct {
	ID   string    `json:"id"`
	Time time.Time `json:"time"`
	Tags []string  `json:"tags"`
}

// snapshotHost is the host name of Waypoint's snapshots, on whichever machine they are made. Snapshots with another
// host name are left alone.
const snapshotHost = "waypoint"

// launchScript starts restic, which takes certificates and a new password only as files.
//
// Each snapshot of btrfs has another device number. Without the feature, restic records that number for each file, and so
// uploads all directories again. It refuses to start with a feature that it does not know.
const launchScript = `feature=device-id-for-hardlinks
	if [ "$1" = backup ] && restic features 2>/dev/null | grep -q $feature; then export RESTIC_FEATURES=$feature; fi
	if [ -n "$CA" ]; then printf '%s\n' "$CA" >/tmp/ca.pem; set -- --cacert=/tmp/ca.pem "$@"; fi
	if [ -n "$NEW" ]; then printf %s "$NEW" >/dev/shm/new; set -- "$@" --new-password-file=/dev/shm/new; fi
	exec restic "$@"`

// exitError is a failure of restic. Release 0.14 has one exit code for nearly all failures, so only their text tells
// them apart.
type exitError struct {
	code       int
	lines      []string // the last lines of standard error
	unreadable string   // the first line about a file that exists and could not be read
}

func (e *exitError) Error() string {
	if len(e.lines) == 0 {
		return fmt.Sprintf("restic exited with code %d", e.code)
	}
	// The first fatal error says the most. Without a fatal error, the last line does.
	const fatal = "Fatal: "
	line := e.lines[len(e.lines)-1]
	if at := slices.IndexFunc(e.lines, func(line string) bool { return strings.HasPrefix(line, fatal) }); at >= 0 {
		line = strings.TrimPrefix(e.lines[at], fatal)
	}
	return "restic: " + strings.TrimSuffix(line, ".")
}

// addLine records a line of standard error.
func (e *exitError) addLine(line []byte) {
	const maxLines = 100
	text := plainText(line)
	if text == "" {
		return
	}
	wasDeleted := strings.Contains(text, "no such file") || strings.Contains(text, `"Err":2}`) // 2 is ENOENT.
	if strings.HasPrefix(text, unreadablePrefix) && !wasDeleted {
		e.unreadable = cmp.Or(e.unreadable, text)
	}
	newest := e.lines[max(0, len(e.lines)-maxLines):]
	e.lines = append(newest, text)
}

// isFailureWith reports whether err is a failure of restic whose output has this text.
func isFailureWith(err error, text string) bool {
	exit, ok := errors.AsType[*exitError](err)
	return ok && slices.ContainsFunc(exit.lines, func(line string) bool { return strings.Contains(line, text) })
}

// run calls restic. If the repository is locked, run removes the locks of ended processes and calls restic again.
func (r *Repository) run(ctx context.Context, stdout io.Writer, env []string, args ...string) error {
	err := r.runOnce(ctx, stdout, env, args...)
	if !isFailureWith(err, "already locked") {
		return err
	}
	if err := r.runOnce(ctx, io.Discard, nil, "unlock"); err != nil {
		return err
	}
	return r.runOnce(ctx, stdout, env, args...)
}

// runOnce calls restic with additional variables. If restic fails, the error is an *exitError.
func (r *Repository) runOnce(ctx context.Context, stdout io.Writer, env []string, args ...string) error {
	env = slices.Concat(r.Env, env, []string{
		"RESTIC_REPOSITORY=" + r.URL,
		"RESTIC_PASSWORD=" + r.password,
		"RESTIC_CACHE_DIR=" + r.Cache,
		"RESTIC_PROGRESS_FPS=0.5",
		"CA=" + r.CA,
		"TZ=UTC",
	})
	command := append([]string{"sh", "-c", launchScript, "sh"}, args...)
	exit := &exitError{}
	stderr := &lineWriter{onLine: exit.addLine}
	code, err := r.Shell.Run(ctx, command, env, stdout, stderr)
	if err != nil || code == 0 {
		return err
	}
	exit.code = code
	exit.addLine(stderr.rest) // The last line may have no newline.
	return exit
}

// plainText returns a line of standard error as text. With --json, some lines are JSON objects.
func plainText(line []byte) string {
	var object struct {
		Message string          `json:"message"`
		Item    string          `json:"item"`
		Error   json.RawMessage `json:"error"`
	}
	switch {
	case json.Unmarshal(line, &object) != nil:
		return string(bytes.TrimSpace(line))
	case object.Error != nil:
		return unreadablePrefix + object.Item + ": " + string(object.Error)
	}
	first, rest, _ := strings.Cut(object.Message, "\n")
	if strings.Contains(rest, noRepository) {
		return first + " " + noRepository
	}
	return first
}

const (
	// unreadablePrefix begins what plainText returns for an error about a file.
	unreadablePrefix = "cannot read "
	// noRepository is in restic's message about a repository that does not exist.
	noRepository = "Is there a repository"
)

// lineWriter calls a function with each line that is written to it.
type lineWriter struct {
	onLine func(line []byte)
	rest   []byte // the beginning of a line whose end has not been written yet
}

func (w *lineWriter) Write(p []byte) (int, error) {
	const maxLine = 1 << 20
	w.rest = append(w.rest, p...)
	for {
		line, rest, found := bytes.Cut(w.rest, []byte("\n"))
		if !found && len(line) < maxLine {
			return len(p), nil
		}
		w.onLine(line)
		w.rest = rest
	}
}

// Open finds the password that opens the repository, and returns the snapshots, oldest first. With prepare, it creates
// the repository if there is none, and replaces an earlier password by the current password.
func (r *Repository) Open(ctx context.Context, prepare bool) (list []Snapshot, err error) {
	wrongPassword := false
	for _, password := range r.Passwords {
		r.password = password
		list, err = r.snapshots(ctx)
		wrongPassword = isFailureWith(err, "wrong password")
		if !wrongPassword {
			break
		}
	}
	switch {
	case wrongPassword:
		return nil, errs.New(errs.Conflict, `the backups there have another password: `+
			`set it as "password" in the backup block, or choose another path in "to"`)
	case prepare && isFailureWith(err, noRepository):
		// This is safe, because "init" refuses to overwrite a repository that exists after all.
		return nil, r.run(ctx, io.Discard, nil, "init")
	case prepare && err == nil && r.password != r.Passwords[0]:
		current := r.Passwords[0]
		if err := r.run(ctx, io.Discard, []string{"NEW=" + current}, "key", "passwd"); err != nil {
			return nil, fmt.Errorf("change the password: %w", err)
		}
		r.password = current
		fmt.Fprintln(r.Output, "the backups have the new password")
	}
	return list, err
}

func (r *Repository) snapshots(ctx context.Context) (list []Snapshot, err error) {
	err = r.query(ctx, &list, "snapshots", "--host="+snapshotHost)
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
	lastLine := text[bytes.LastIndexByte(text, '\n')+1:]
	if err := json.Unmarshal(lastLine, answer); err != nil {
		return errs.New(errs.Invalid,
			"decode the output of restic %s: %w; use an image with restic 0.14 or newer", args[0], err)
	}
	return nil
}

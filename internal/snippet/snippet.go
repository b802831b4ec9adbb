// Package snippet adds a database, a volume or a schedule to the text of a project file or a Compose file, and keeps
// the rest of that text with its comments. It must not evaluate the file: servers run this code, and only runners do
// that.
package snippet

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/internal/cron"
	"waypoint/internal/shorten"
)

// maxText is the size in bytes of the largest file, which is also the most that a cluster stores.
const maxText = 256 << 10

// These are the engines of databases.
const (
	Postgres = "postgres"
	MariaDB  = "mariadb"
	Redis    = "redis"
)

var validName = regexp.MustCompile(`^[a-z]([a-z0-9-]{0,28}[a-z0-9])?$`)

// format changes one kind of file. Its methods get values that have been checked.
type format interface {
	addDatabase(app, name, engine string) error
	addVolume(app, name, dir string) error
	addSchedule(app, name, times, zone, command string) error
}

// File is a text that is being edited. After an error, it must not be used any more. All errors are for users.
type File struct {
	Text string
	// Apps are the names of the apps or the services, and Engines are those of the databases that can be added.
	Apps, Engines []string
	// Added has the parts that were inserted into Text.
	Added []string
	// Password names a variable that an added database needs, and that the caller should give a random value.
	Password string

	format format
}

// Open parses a Compose file, or else a project file.
func Open(text string, isCompose bool) (*File, error) {
	if len(text) > maxText {
		return nil, errs.New(errs.Exhausted, "the file has more than %d KiB: put it into a Git repository", maxText>>10)
	}
	f := &File{Text: strings.TrimSuffix(strings.ReplaceAll(text, "\r\n", "\n"), "\n") + "\n"}
	if isCompose {
		return f, openCompose(f)
	}
	return f, openProject(f)
}

// AddDatabase adds a database, whose URL the app gets. In a project file, all apps get it.
func (f *File) AddDatabase(app, name, engine string) error {
	if err := f.check(app, name); err != nil {
		return err
	}
	if !slices.Contains(f.Engines, engine) {
		return errs.New(errs.Invalid, "choose one of the engines %s", strings.Join(f.Engines, ", "))
	}
	if slices.Contains(f.Apps, name) {
		return errTaken("an app", name)
	}
	return f.format.addDatabase(app, name, engine)
}

// AddVolume mounts a volume at a directory of an app.
func (f *File) AddVolume(app, name, dir string) error {
	if err := f.check(app, name); err != nil {
		return err
	}
	if !path.IsAbs(dir) || path.Clean(dir) == "/" || strings.ContainsAny(dir, ":\n") {
		return errs.New(errs.Invalid, `the directory must be a path such as /app/uploads, without a ":"`)
	}
	return f.format.addVolume(app, name, path.Clean(dir))
}

// AddSchedule lets an app's shell run a command at the times of a cron expression.
func (f *File) AddSchedule(app, name, times, zone, command string) error {
	if err := f.check(app, name); err != nil {
		return err
	}
	if _, err := cron.Parse(times, zone); err != nil {
		return errs.New(errs.Invalid, "the times of the schedule are wrong: %w", err)
	}
	if command == "" {
		return errs.New(errs.Invalid, "the schedule needs a command")
	}
	return f.format.addSchedule(app, name, times, zone, command)
}

func (f *File) check(app, name string) error {
	if !validName.MatchString(name) {
		return errs.New(errs.Invalid, "the name must begin with a letter, and may have 30 lower-case letters, digits "+
			"and inner dashes")
	}
	if !slices.Contains(f.Apps, app) {
		return errs.New(errs.NotFound, "the file has no app %q: choose one of its apps", app)
	}
	return nil
}

// insert puts a part into the text, at an offset in bytes.
func (f *File) insert(offset int, part string) {
	f.Text = f.Text[:offset] + part + f.Text[offset:]
	f.Added = append(f.Added, strings.Trim(part, "\n"))
}

func errTaken(what, name string) error {
	return errs.New(errs.AlreadyExists, "the file has %s with the name %s already: choose another name", what, name)
}

// errMistake shortens the error of a parser, which may name thousands of mistakes.
func errMistake(err error) error {
	const maxBytes = 4 << 10
	return errs.New(errs.Invalid, "correct the file first: %s", shorten.Prefix(err.Error(), maxBytes))
}

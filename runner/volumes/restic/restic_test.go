package restic

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
)

func TestBackupsExpireInBatches(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		ages  []float64 // in days
		since time.Duration
		want  int
	}{
		"none is old":              {[]float64{9, 2, 1, 0}, 99 * day, 0},
		"barely expired":           {[]float64{10.5, 2, 1, 0}, 99 * day, 0},
		"expired by a tenth":       {[]float64{11.5, 10.5, 2, 1, 0}, 99 * day, 2},
		"after a long outage":      {[]float64{40, 30, 20, 0}, 99 * day, 2},
		"of a volume that is lost": {[]float64{40, 30, 20, 1, 0}, 2 * day, 0},
	} {
		var list []Snapshot
		for _, age := range c.ages {
			list = append(list, Snapshot{Time: now.Add(-time.Duration(age * float64(day)))})
		}
		if got := Expired(list, 10*day, now.Add(-c.since), now); got != c.want {
			t.Errorf("%s: %d are expired, want %d", name, got, c.want)
		}
	}
}

// failing is a restic that prints to standard error and exits with a code.
type failing struct {
	stderr string
	code   int
}

func (f failing) Run(_ context.Context, _, _ []string, _, stderr io.Writer) (int, error) {
	_, err := io.WriteString(stderr, f.stderr)
	return f.code, err
}

func TestOnlyDeletedFilesMayBeMissingInABackup(t *testing.T) {
	const line = `{"message_type":"error","error":%s,"during":"archival","item":"/data/a"}` + "\n"
	deleted := fmt.Sprintf(line, `{"Op":"lstat","Path":"/data/a","Err":2}`) + fmt.Sprintf(line, `{"message":"lstat /data/a: no such file or directory"}`)
	for stderr, complete := range map[string]bool{
		deleted: true,
		fmt.Sprintf(line, `{"Op":"read","Path":"/data/a","Err":5}`):                                       false,
		fmt.Sprintf(line, `{"message":"read /data/a: input/output error"}`) + strings.Repeat(deleted, 99): false,
	} {
		r := &Repository{Shell: failing{stderr + "Warning: at least one source file could not be read\n", 3}}
		if _, err := r.Backup(t.Context(), "/data", time.Now(), func(int) {}); complete != (err == nil) {
			t.Errorf("%.200s: %v", stderr, err)
		}
	}
}

func FuzzErrorsHaveOneLine(f *testing.F) {
	f.Add("Fatal: unable to open config file\nIs there a repository at the following location?\n")
	f.Add(`{"message_type":"exit_error","code":10,"message":"Fatal: repository does not exist\nIs there a repository"}`)
	f.Fuzz(func(t *testing.T, stderr string) {
		r := &Repository{Shell: failing{stderr, 1}, Passwords: []string{"p"}}
		if _, err := r.Open(t.Context(), false); err == nil || strings.Contains(err.Error(), "\n") {
			t.Errorf("got %v", err)
		}
	})
}

// Package written finds out whether the files in the volumes of a container have changed lately. It must not know the
// cluster, and reads no file's content.
package written

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"waypoint/internal/census"
)

// searchLimit ends the search in large volumes. It goes level by level, because databases lie near the top.
const searchLimit = 10 * time.Second

// Check returns nil if a file or a directory in a writable volume has changed within an age such as "90s".
func Check(ctx context.Context, age string) error {
	within, err := time.ParseDuration(age)
	if err != nil {
		return err
	}
	since := time.Now().Add(-within)
	mounted, err := census.Volumes()
	if err != nil {
		return err
	}
	var paths []string
	for _, v := range mounted {
		paths = append(paths, v.Path)
	}
	ctx, cancel := context.WithTimeout(ctx, searchLimit)
	defer cancel()
	if !hasChanged(ctx, paths, since) {
		return errors.New("no file has changed")
	}
	return nil
}

// hasChanged reports whether something below the directories was modified since a time. It follows no links.
func hasChanged(ctx context.Context, dirs []string, since time.Time) bool {
	for ; len(dirs) > 0; dirs = dirs[1:] {
		entries, _ := os.ReadDir(dirs[0]) // What cannot be read shows no change.
		for _, entry := range entries {
			if ctx.Err() != nil {
				return false
			}
			info, err := entry.Info()
			if err != nil || isLog(entry.Name()) {
				continue
			}
			if info.ModTime().After(since) && time.Until(info.ModTime()) < time.Minute {
				return true
			}
			if entry.IsDir() {
				dirs = append(dirs, filepath.Join(dirs[0], entry.Name()))
			}
		}
	}
	return false
}

// isLog reports whether a name is one of logs or statistics, which also an idle or broken program writes.
func isLog(name string) bool {
	return filepath.Ext(name) == ".log" || slices.Contains([]string{"log", "logs", "diagnostic.data", "pg_stat_tmp"}, name)
}

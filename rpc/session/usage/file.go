package usage

import (
	"bufio"
	"compress/gzip"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/internal/atomicfile"
	"waypoint/internal/pace"
)

// This file keeps the peaks and the requests in a file, so that they survive a restart of the node.

// saveInterval is the most that a crash or a power cut loses.
const saveInterval = 5 * time.Minute

// savedFigures is the content of the file, in the format of package gob and compressed with gzip. The names of all
// exported fields in it are part of the format.
type savedFigures struct {
	Peaks    map[App]history
	Requests map[App]tallies
}

// Load reads the figures that Keep has saved. It must be called before any are added. A missing file is no error, and
// a damaged one adds nothing.
func (s *Store) Load(path string) error {
	saved, err := readFigures(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for app, peaks := range saved.Peaks {
		s.histories[app] = &peaks
	}
	s.Traffic.mu.Lock()
	defer s.Traffic.mu.Unlock()
	for app, counted := range saved.Requests {
		if len(counted[0]) > 0 {
			*s.Traffic.talliesOf(app) = counted
		}
	}
	return nil
}

func readFigures(path string) (saved savedFigures, err error) {
	file, err := os.Open(path)
	if err != nil {
		return saved, err
	}
	defer file.Close()
	content, err := gzip.NewReader(file)
	if err != nil {
		return saved, err
	}
	if err := gob.NewDecoder(content).Decode(&saved); err != nil {
		return saved, err
	}
	_, err = io.Copy(io.Discard, content) // The checksum is at the end.
	return saved, err
}

// Keep saves the figures regularly, and a last time when ctx ends. It only logs failures, because a node can work
// without the file.
func (s *Store) Keep(ctx context.Context, path string, logger hclog.Logger) {
	save := func() {
		if err := s.save(path); err != nil {
			logger.Warn("failed to save the figures of the charts", "error", err)
		}
	}
	for range pace.Ticks(ctx, saveInterval) {
		save()
	}
	save()
}

func (s *Store) save(path string) error {
	saved := s.copyFigures()
	if len(saved.Peaks) == 0 && len(saved.Requests) == 0 {
		return nil // What an earlier file has is too old to be shown, or belongs to a project that is gone.
	}
	return atomicfile.WriteBy(path, 0o600, func(file *os.File) error {
		buffer := bufio.NewWriter(file)
		content := gzip.NewWriter(buffer)
		return errors.Join(gob.NewEncoder(content).Encode(saved), content.Close(), buffer.Flush())
	})
}

// copyFigures leaves out the apps that have had no request for as long as requests are kept.
func (s *Store) copyFigures() savedFigures {
	saved := savedFigures{Peaks: map[App]history{}, Requests: map[App]tallies{}}
	all := resolutions()
	oldest := s.now().Add(-all[len(all)-1].keep).Unix()
	s.mu.Lock()
	for app, h := range s.histories {
		saved.Peaks[app] = cloneEach(*h)
	}
	s.mu.Unlock()
	s.Traffic.mu.Lock()
	defer s.Traffic.mu.Unlock()
	for app, t := range s.Traffic.apps {
		if t.newest() >= oldest {
			saved.Requests[app] = cloneEach(*t)
		}
	}
	return saved
}

func cloneEach[T any](lists [3][]T) [3][]T {
	for i := range lists {
		lists[i] = slices.Clone(lists[i])
	}
	return lists
}

package copies

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/copiespb"
	"waypoint/internal/atomicfile"
	"waypoint/machine/btrfs"
)

// The cluster's limits for the names of damaged files allow these.
const (
	maxDamagedFiles = 5
	maxFileName     = 200 // bytes
)

// health is what a machine knows about damage in its store, and when it looks again. Its maps and what they point to
// are replaced, never changed.
type health struct {
	// ScrubAt is when the next scrub begins, or when the present one was due. Scrubbed is how far that has come.
	ScrubAt  time.Time      `json:"scrub_at"`
	Scrubbed btrfs.Position `json:"scrubbed"`
	// Errors is what btrfs has found, and Inspected what it had found when all volumes were last read.
	Errors    errorCounts              `json:"errors"`
	Inspected errorCounts              `json:"inspected"`
	Volumes   map[string]*volumeHealth `json:"volumes"` // by ID
}

type errorCounts struct {
	Devices uint64 `json:"devices"` // the sum of the counters of btrfs
	Chunks  uint64 `json:"chunks"`  // how often a scrub has found a damaged chunk
}

// volumeHealth is the part of health that is about one volume.
type volumeHealth struct {
	Damage     *damage   `json:"damage"`
	Repaired   *damage   `json:"repaired"`
	RepairedAt time.Time `json:"repaired_at"`
	// DifferingPath and DifferingFile are as in copiespb.Integrity.
	DifferingPath string `json:"differing_path"`
	DifferingFile string `json:"differing_file"`
	// CompareAt says by machine when this one, as the writer, next compares its files with that copy.
	CompareAt map[string]*time.Time `json:"compare_at"`
}

// damage is the stored form of copiespb.Damage.
type damage struct {
	Files         []string `json:"files"`
	More          uint32   `json:"more"`
	Differs       bool     `json:"differs"`
	OnlySnapshots bool     `json:"only_snapshots"`
}

func (d *damage) add(path string) {
	if len(d.Files) == maxDamagedFiles {
		d.More++
		return
	}
	if len(path) > maxFileName {
		path = "..." + path[len(path)-maxFileName:]
	}
	d.Files = append(d.Files, strings.ToValidUTF8(path, "?"))
}

func (d *damage) proto() *copiespb.Damage {
	if d == nil {
		return nil
	}
	return &copiespb.Damage{Files: d.Files, More: d.More, Differs: d.Differs, OnlySnapshots: d.OnlySnapshots}
}

func (h health) of(id string) volumeHealth {
	if v := h.Volumes[id]; v != nil {
		return *v
	}
	return volumeHealth{}
}

// integrity returns what the cluster is told.
func (v volumeHealth) integrity() *copiespb.Integrity {
	if v.Damage == nil && v.Repaired == nil && v.DifferingPath == "" {
		return nil
	}
	return &copiespb.Integrity{
		Damage: v.Damage.proto(), Repaired: v.Repaired.proto(),
		DifferingPath: v.DifferingPath, DifferingFile: v.DifferingFile,
	}
}

// healthFile keeps health across restarts. It is outside of the store, which may have become read-only.
type healthFile struct {
	shared[health]
	path   string
	logger hclog.Logger
	saving sync.Mutex
}

// loadHealth reads the file. Without it, the counters of btrfs and the next checks lead to the damage again.
func loadHealth(path string, logger hclog.Logger) *healthFile {
	f := &healthFile{path: path, logger: logger}
	var loaded health
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &loaded)
	}
	if err == nil {
		f.set(loaded)
	} else if !errors.Is(err, fs.ErrNotExist) {
		logger.Warn("failed to read the results of the volume storage's checks; starting over", "file", path, "error", err)
	}
	return f
}

// change saves a change, if it is one. The change holds for this process even if it cannot be saved.
func (f *healthFile) change(change func(*health)) {
	f.saving.Lock()
	defer f.saving.Unlock()
	next := f.get()
	change(&next)
	if reflect.DeepEqual(next, f.get()) {
		return
	}
	data, err := json.Marshal(next)
	if err == nil {
		err = atomicfile.Write(f.path, data, 0o600)
	}
	if err != nil {
		f.logger.Warn("failed to save the results of the volume storage's checks", "file", f.path, "error", err)
	}
	f.set(next)
}

// changeVolume is change for one volume. It forgets a volume of which nothing is left to remember.
func (f *healthFile) changeVolume(id string, change func(*volumeHealth)) {
	f.change(func(h *health) {
		next := h.of(id)
		change(&next)
		if reflect.DeepEqual(next, volumeHealth{}) {
			h.Volumes = replaced(h.Volumes, id, nil)
		} else {
			h.Volumes = replaced(h.Volumes, id, &next)
		}
	})
}

// schedule returns when a regular check is due, given the stored time. The first check comes after a seventh of the
// interval. So does one that is too far off, because the clock was wrong.
func schedule(stored, now time.Time, interval time.Duration) time.Time {
	if stored.IsZero() || stored.Sub(now) > interval {
		return now.Add(interval / 7)
	}
	return stored
}

package local

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"waypoint/errs"
	"waypoint/internal/atomicfile"
	"waypoint/internal/signals"
)

// record is what a machine knows of a deployment.
type record struct {
	App       string    `json:"app,omitempty"` // see appKey; empty: release 0.1 has deployed it
	Sequence  uint64    `json:"sequence,omitempty"`
	Launch    *launch   `json:"launch"`              // nil: no instance was started
	Boot      string    `json:"boot"`                // boot ID of the machine when the processes were started
	Processes []process `json:"processes"`           // one for each instance; without a pid: it was not started
	Suspended bool      `json:"suspended,omitempty"` // the instances are to stay stopped, also after a reboot
}

// missing returns the instances that do not run.
func (r *record) missing(boot string) []process {
	if r.Boot != boot {
		return r.Processes // no process has survived the reboot
	}
	return slices.DeleteFunc(slices.Clone(r.Processes), process.alive)
}

// stopSignal returns the signal that asks the instances to end.
func (r *record) stopSignal() syscall.Signal {
	if r.Launch != nil {
		if number, ok := signals.Number(r.Launch.StopSignal); ok {
			return syscall.Signal(number)
		}
	}
	return syscall.SIGTERM
}

// process identifies a process until the machine reboots: pids are reused, but not with
// the same start time.
type process struct {
	PID   int    `json:"pid"`
	Start uint64 `json:"start"` // in the kernel's unit
}

// recordPath returns the path of the record of the deployment with that directory. It is not
// in there: an app may serve its working directory, and the record has the entrypoint's token.
func recordPath(dir string) string { return dir + ".json" }

func (r *record) save(dir string) error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err == nil {
		err = atomicfile.Write(recordPath(dir), append(text, '\n'), 0o600)
	}
	if err != nil {
		return errs.New(errs.Internal, "record the processes: %w", err)
	}
	return nil
}

// loadRecord returns an empty record if there is none.
func loadRecord(dir string) (*record, error) {
	text, err := os.ReadFile(recordPath(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return &record{}, nil
	}
	if err != nil {
		return nil, err
	}
	var r record
	if err := json.Unmarshal(text, &r); err != nil {
		return nil, err
	}
	return &r, nil
}

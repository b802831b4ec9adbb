package limits

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"waypoint/internal/atomicfile"
	"waypoint/internal/slice"
	"waypoint/internal/subprocess"
	"waypoint/machine/cgroup"
)

// unitDir lasts across boots, so the limits hold before the first container starts. Files in /etc override it.
const unitDir = "/usr/local/lib/systemd/system"

const unitHeader = `# The Waypoint machine service writes this file. Override it with "systemctl set-property".
`

// The parent has the same weights as system.slice, so the services get half of a busy machine if they need it.
const parentUnit = `[Unit]
Description=Waypoint containers and builds

[Slice]
MemoryMax=%d
TasksMax=75%%
CPUWeight=100
IOWeight=100
`

const containersUnit = `[Unit]
Description=Waypoint containers

[Slice]
CPUWeight=100
IOWeight=100
`

const buildsUnit = `[Unit]
Description=Waypoint builds

[Slice]
TasksMax=25%
CPUWeight=10
IOWeight=10
`

// This keeps the programs of the services in memory while containers read many files.
const servicesDropIn = `[Slice]
MemoryLow=%d
`

// applyUnits writes and starts the slices of a machine with total bytes, of which containers may use limit.
func applyUnits(ctx context.Context, total, limit uint64) error {
	for name, text := range map[string]string{
		slice.Parent:                      fmt.Sprintf(parentUnit, limit),
		slice.Containers:                  containersUnit,
		slice.Builds:                      buildsUnit,
		"system.slice.d/10-waypoint.conf": fmt.Sprintf(servicesDropIn, total-limit),
	} {
		if err := writeFile(filepath.Join(unitDir, name), unitHeader+text); err != nil {
			return fmt.Errorf("write the unit %s: %w", name, err)
		}
	}
	if _, err := systemctl(ctx, "daemon-reload"); err != nil {
		return err
	}
	if _, err := systemctl(ctx, "start", slice.Containers, slice.Builds); err != nil {
		return err
	}
	// A reload does not always pass a new limit on to a running slice. What systemd shows includes an admin's override.
	shown, err := systemctl(ctx, "show", "--property=MemoryMax", slice.Parent)
	if err != nil {
		return err
	}
	wanted := cgroup.Number(shown, "MemoryMax=")
	parent := cgroup.Group(slice.ParentPath)
	if current, _ := parent.MemoryLimit(); current > 0 && current < wanted {
		return parent.LimitMemory(wanted)
	}
	return nil
}

// writeFile gives a file a text unless it has it. It keeps the file's mode, and a link to it.
func writeFile(path, text string) error {
	if old, err := os.ReadFile(path); err == nil && string(old) == text {
		return nil
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	mode := os.FileMode(0o644)
	if info, err := os.Stat(path); err == nil {
		mode = info.Mode().Perm()
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(path, []byte(text), mode)
}

func systemctl(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "systemctl", args...)
	cmd.Env = subprocess.Environ(nil)
	output, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("systemctl %s: %w: %s", args[0], err, strings.TrimSpace(string(output)))
	}
	return string(output), nil
}

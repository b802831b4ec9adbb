package setup

import (
	"context"
	"fmt"
	"time"

	"waypoint/api/versionpb"
	"waypoint/machine/admin/scripts"
)

// PreviousDir on each machine has the programs and units that ran before the last upgrade, and the script "restore".
const PreviousDir = "/var/lib/waypoint-previous"

// Previous describes the programs in PreviousDir.
type Previous struct {
	Build  *versionpb.Build // nil if there are none
	KeptAt time.Time
}

// Previous returns what the machine has kept.
func (h *Host) Previous(ctx context.Context) (Previous, error) {
	output, err := h.Run(ctx, "inspect-previous.sh", PreviousDir)
	if err != nil {
		return Previous{}, fmt.Errorf("inspect %s: %w", PreviousDir, err)
	}

	v := parseValues(output)
	if !v.has("build") {
		return Previous{}, nil
	}
	var seconds int64
	v.decode("keptAt", &seconds)
	build, err := parseBuild(v.text("build"))
	return Previous{Build: build, KeptAt: time.Unix(seconds, 0)}, err
}

// Units returns the names of Waypoint's services that run on the machine, or should, in the order of their restarts.
func (h *Host) Units() (names []string) {
	add := func(name string, unit Unit) {
		if unit.Active || unit.Enabled {
			names = append(names, name)
		}
	}
	add("waypoint-server", h.System.Server)
	add("waypoint-runner", h.System.Runner)
	add("waypoint-machine", h.System.Service)
	return names
}

// KeepWayBack keeps the installed programs, unless they are the staged ones already. It then arms the guard, which
// puts the kept ones back by itself if the services do not keep running after their next restart.
func (h *Host) KeepWayBack(ctx context.Context) error {
	if !h.Current() {
		restore := scripts.Text("restore-previous.sh")
		if _, err := h.Run(ctx, "keep-previous.sh", PreviousDir, h.System.Program, restore, h.System.DataDir); err != nil {
			return fmt.Errorf("keep the previous programs: %w", err)
		}
	}

	args := append([]string{PreviousDir, scripts.Text("guard-upgrade.sh")}, h.Units()...)
	if _, err := h.Run(ctx, "arm-guard.sh", args...); err != nil {
		return fmt.Errorf("prepare the way back: %w", err)
	}
	return nil
}

// DisarmGuard leaves the machine with the programs that it has, whatever becomes of its services.
func (h *Host) DisarmGuard(ctx context.Context) error {
	_, err := h.Run(ctx, "disarm-guard.sh")
	return err
}

// GoBack puts the kept programs back, and restarts the services. It refuses if those cannot open the server's data.
func (h *Host) GoBack(ctx context.Context) error {
	_, err := h.Run(ctx, "go-back.sh", PreviousDir)
	return err
}

// Restart restarts the services, and waits until they are ready.
func (h *Host) Restart(ctx context.Context) error {
	_, err := h.Run(ctx, "restart-units.sh", append([]string{h.System.Program}, h.Units()...)...)
	return err
}

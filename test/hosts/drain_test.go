//go:build hosts

package hosts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/machinepb"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// drainProject has the apps that a drain treats differently. The app "single" is ready only after some seconds, and
// "files" writes to its volume when it is stopped.
const drainProject = `project = "mix"
volume "uploads" {
  copies = 1
}
app "single" {
  build {
    use "docker" {}
  }
  deploy {
    use "docker" {
      command = ["sh", "-c", "sleep 5; exec httpd -f -p $PORT -h /www"]
    }
  }
}
app "files" {
  build {
    use "docker" {}
  }
  deploy {
    use "docker" {
      volumes = ["uploads:/data"]
      command = ["sh", "-c", "trap 'sleep 1; echo stopped >/data/index.html; exit' TERM; httpd -f -p $PORT -h /data & wait"]
    }
  }
}
`

// machinesNow returns what "waypoint machine list" says.
func machinesNow(l *Lab) ([]*machinepb.Status, error) {
	var list machinepb.ListResponse
	err := askJSON(l, &list, "machine", "list")
	return list.GetMachines(), err
}

// machinesWith returns a machine's name for each instance that it has of an app or database.
func machinesWith(machines []*machinepb.Status, app, role string) (names []string) {
	for _, status := range machines {
		for _, w := range status.GetWorkloads() {
			if w.GetApp().GetApp() == app && w.GetRole() == role {
				names = append(names, slices.Repeat([]string{status.GetMachine().GetName()}, int(w.GetInstances()))...)
			}
		}
	}
	return names
}

// onlyMachineWith returns the machine that has the one instance of an app, or the member of a database with a role.
func onlyMachineWith(l *Lab, app, role string) (name string) {
	l.t.Helper()
	l.Until(time.Minute, func() error {
		machines, err := machinesNow(l)
		names := machinesWith(machines, app, role)
		if len(names) != 1 {
			return errors.Join(err, fmt.Errorf("%s %s is on %v", app, role, names))
		}
		name = names[0]
		return nil
	})
	return name
}

// awaitSpread waits until no machine has a drain, and each has one instance of the guestbook.
func awaitSpread(l *Lab) {
	l.t.Helper()
	l.Until(6*time.Minute, func() error {
		machines, err := machinesNow(l)
		for _, status := range machines {
			if drain := status.GetMachine().GetDrain(); drain != nil {
				return fmt.Errorf("%s has the drain %v", status.GetMachine().GetName(), drain)
			}
		}
		if names := machinesWith(machines, "web", ""); !slices.Equal(names, []string{"a", "b", "c"}) {
			return errors.Join(err, fmt.Errorf("the guestbook is on %v", names))
		}
		return nil
	})
}

// upMix returns "waypoint up" of drainProject.
func upMix(flags ...string) []string {
	return []string{"sh", "-c", "cd ../mix && waypoint up " + strings.Join(flags, " ")}
}

func TestDrainMovesWhatItCanAndStopsTheRestGracefully(t *testing.T) {
	l := StartCluster(t)
	dir := filepath.Join(l.Home(), "mix")
	must.NoError(t, os.Mkdir(dir, 0o755))
	must.NoError(t, os.WriteFile(filepath.Join(dir, "waypoint.hcl"), []byte(drainProject), 0o644))
	must.NoError(t, os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM busybox\nRUN mkdir /www && echo hello >/www/index.html\n"), 0o644))
	l.show(l.Laptop(upMix()...))
	singleURL, filesURL := strings.Replace(l.URL, "web.", "single.", 1), strings.Replace(l.URL, "web.", "files.", 1)
	stop := l.Visit()

	name := onlyMachineWith(l, "single", "")
	drain := l.Laptop("waypoint", "machine", "drain", "-force", name)
	drain.Stdout, drain.Stderr = t.Output(), t.Output()
	volumeMachine := onlyMachineWith(l, "files", "")
	harness.Prints(t, l.Laptop("waypoint", "machine", "drain", volumeMachine), 1, "-force accepts the interruption")
	drained := make(chan error, 1)
	go func() { drained <- drain.Run() }()
	for len(drained) == 0 {
		if _, err := l.Get(singleURL); err != nil {
			t.Errorf("the app with one instance has failed: %v", err)
		}
		must.NoError(t, harness.Pause(t.Context(), pace))
	}
	must.NoError(t, <-drained)
	if left := strings.TrimSpace(l.Machine(name).Run("docker ps --format '{{.Names}}'")); left != "" {
		t.Errorf("the drained machine still runs %s", left)
	}
	l.Deploy()
	l.Waypoint("machine", "resume", name)
	awaitSpread(l)

	l.Waypoint("machine", "drain", "-force", volumeMachine)
	harness.Prints(t, l.Laptop(upMix("-app=files")...), 1, "waypoint machine resume "+volumeMachine)
	l.Waypoint("machine", "resume", volumeMachine)
	if page, err := l.Get(filesURL); page != "stopped\n" {
		t.Errorf("the app with the volume has not stopped gracefully and started again: %q, %v", page, err)
	}
	stop().WantUnnoticed(t)
}

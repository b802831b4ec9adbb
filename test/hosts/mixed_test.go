//go:build hosts

package hosts

import (
	"fmt"
	"path/filepath"
	"testing"

	"waypoint/api/copiespb"
	"waypoint/version"
)

// TestTwoReleasesCopyToEachOther stops an upgrade halfway: the machine service of a stays at the previous release.
func TestTwoReleasesCopyToEachOther(t *testing.T) {
	l := Start(t, Ready)
	l.Use(Released(t, version.Build().GetPrevious()))
	l.Init()
	live := deployNotes(l, "notes", "", "")
	moveTo(l, live.project, "a")
	verify := visitAll(l, live)
	for _, name := range []string{"b", "c"} {
		m := l.Machine(name)
		replaceFile(m, filepath.Join(Programs(), "waypoint"), "/usr/local/bin")
		replaceFile(m, "../../examples/systemd/waypoint-machine.service", "/usr/local/lib/systemd/system")
		m.Run("systemctl daemon-reload; systemctl restart waypoint-machine")
		awaitWrites(l, live)
	}
	verify()
	awaitSameRounds(l, live.project)

	for _, writer := range []string{"b", "c", "a", "c", "b"} {
		verify = visitAll(l, live)
		moveTo(l, live.project, writer)
		verify()
		awaitSameRounds(l, live.project)
	}
	for _, m := range l.Machines {
		// After such a refusal, a writer would send all files, and so hide that the releases disagree.
		m.Run(`! journalctl --unit=waypoint-machine | grep -E 'store the round|the difference cannot be sent'`)
	}

	verify = visitAll(l, live)
	l.PowerOff("b")
	awaitVolumes(l, live.project, func(v *copiespb.Volume) bool { return v.GetWriter() != "b" })
	verify()
}

// awaitSameRounds waits until all machines have the same newest round of a project's volume, with the same files.
func awaitSameRounds(l *Lab, project string) {
	l.t.Helper()
	snapshots := filepath.Join(store, "volumes", awaitVolumes(l, project, isWhole).GetId(), "snapshots")
	digests := `cd ` + snapshots + `; find "$(ls | sort --version-sort | tail -n 1)" -type f | sort | xargs sha256sum`
	l.Until(recovery, func() error {
		want, err := l.Machines[0].Try(digests)
		for _, m := range l.Machines[1:] {
			if got, _ := m.Try(digests); got != want {
				return fmt.Errorf("machine %s has\n%s\nand the first machine has\n%s", m.Name, got, want)
			}
		}
		return err
	})
}

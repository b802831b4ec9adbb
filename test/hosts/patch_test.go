//go:build hosts

package hosts

import (
	_ "embed"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"waypoint/api/machinepb"
	"waypoint/test/harness"
)

//go:embed testdata/updates.sh
var updateFunctions string

func TestAWindowPatchesUnnoticedAndStopsAtABrokenDocker(t *testing.T) {
	l := StartCluster(t)
	boots := map[string]string{}
	for _, m := range l.Machines {
		m.Run(updateFunctions + `for name in waypoint held pinned edited; do
				small $name 1; dpkg --install $name.deb; small $name 2
			done
			apt-mark hold held; echo mine >/etc/edited.conf
			printf 'Package: pinned\nPin: version 1\nPin-Priority: 990\n' >/etc/apt/preferences.d/mine
			newer docker.io good; publish; apt-get update`)
		if plan := m.Run("apt-get --simulate dist-upgrade"); strings.Contains(plan, "docker.io") || !strings.Contains(plan, "Inst edited") {
			t.Fatalf("outside of a round, APT would do this:\n%s", plan)
		}
		boots[m.Name] = m.BootID()
	}
	awaitInStatus(l, "Machine c lacks 2 security updates")
	l.Machine("b").Run(updateFunctions + "hold_lock")

	stop := l.Visit()
	openPatchWindow(l)
	l.Waypoint("machine", "patch")
	stop().WantUnnoticed(t)
	for _, m := range l.Machines {
		kept := m.Run("dpkg --audit; apt-mark showhold; cat /etc/{waypoint,held,pinned,edited}.conf")
		if kept != "held\n1\n1\n1\nmine" || !hasVersion(m, "edited", "2") || !hasVersion(m, "docker.io", "+good") || m.BootID() == boots[m.Name] {
			t.Errorf("machine %s is not patched and rebooted, or has changed too much: %q", m.Name, kept)
		}
		m.Run(updateFunctions + "newer docker.io good+broken /usr/sbin/dockerd; publish")
	}

	t.Log("A Docker that does not start reaches only one machine.")
	stop = l.Visit()
	openPatchWindow(l)
	harness.Prints(t, l.Laptop("waypoint", "machine", "patch"), 1, "Docker does not start")
	var broken []*Machine
	for _, m := range l.Machines {
		if hasVersion(m, "docker.io", "+broken") {
			broken = append(broken, m)
		}
	}
	if len(broken) != 1 {
		t.Fatalf("%d machines have the broken package", len(broken))
	}
	m := broken[0]
	awaitInStatus(l, "Patching has stopped at machine "+m.Name)

	t.Log("The trial finds a Docker that starts, but runs no container.")
	m.Run(updateFunctions + "newer docker.io good+fixed; newer containerd broken /usr/bin/containerd-shim-runc-v2; publish")
	harness.Prints(t, l.Laptop("waypoint", "machine", "patch", "-all"), 1, "machine "+m.Name+": the trial has failed")

	m.Run(updateFunctions + "newer containerd fixed; publish")
	l.Waypoint("machine", "patch", m.Name)
	awaitSpread(l)
	stop().WantUnnoticed(t)
	if status := l.Waypoint("status"); strings.Contains(status, "Patching has stopped") {
		t.Error("the repaired machine still stops the patching")
	}
}

func TestPatchingOutlivesAPowerCutAndSpreadsTheVolumes(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	sites := []*site{deployNotes(l, "one", "", ""), deployNotes(l, "two", "", ""), deployNotes(l, "three", "", "")}
	awaitVolumes(l, "", isWhole)
	for _, m := range l.Machines {
		m.Run(updateFunctions + "small tool 1; dpkg --install tool.deb; hanging tool 2; publish")
	}
	visitAll(l, sites...)() // These visitors ignore DNS, so each drain would wait for them.

	c := l.Machine("c")
	c.Run("touch /srv/hang")
	harness.Prints(t, l.Laptop("timeout", "--foreground", "--signal=INT", "5", "waypoint", "machine", "patch", "c"), 124, "The cluster goes on")
	l.Until(recovery, func() error { return c.Command("test -e /run/hangs").Run() })
	l.PowerOff("c")
	l.PowerOn("c")
	harness.Prints(t, l.Laptop("waypoint", "machine", "patch"), 1, "has gone off while it was installing")
	l.Until(recovery, func() error { return l.wantOutput(`drained for .*\(manual\)`, "machine", "list") })

	harness.Prints(t, l.Laptop("waypoint", "machine", "patch", "-all"), 0, "Unfinished  none")
	wantSpreadWriters(l)
	visitAll(l, sites...)()
	if audit := c.Run("dpkg --audit"); audit != "" || !hasVersion(c, "tool", "2") {
		t.Errorf("the installation is not finished: %s", audit)
	}
	harness.Prints(t, l.Laptop("waypoint", "machine", "patch", "-all"), 0, "Patched     none")

	l.Waypoint("machine", "remove", "-force", "c", approve)
	c.Run("! test -e /etc/apt/preferences.d/00-waypoint")
}

func hasVersion(m *Machine, name, suffix string) bool {
	return strings.HasSuffix(m.Run("dpkg-query --show "+name), suffix)
}

// openPatchWindow sets a window that opens now, and waits for its round to start.
func openPatchWindow(l *Lab) {
	l.Waypoint("machine", "settings", "-patch-window="+time.Now().UTC().Format("Mon 15:04"))
	l.Until(time.Minute, func() error {
		printed, err := Output(l.Laptop("waypoint", "machine", "list", "-json"))
		var list machinepb.ListResponse
		if err != nil || protojson.Unmarshal([]byte(printed), &list) != nil || !list.GetPatchRound().Runs() {
			return fmt.Errorf("no round runs: %v, %v", list.GetPatchRound(), err)
		}
		return nil
	})
}

func awaitInStatus(l *Lab, text string, flags ...string) {
	l.t.Helper()
	l.Until(2*time.Minute, func() error {
		status := l.Laptop(append([]string{"waypoint", "status"}, flags...)...)
		printed, _ := status.CombinedOutput() // A problem can change the exit code.
		if !strings.Contains(string(printed), text) {
			return fmt.Errorf("the status lacks %q:\n%s", text, printed)
		}
		return nil
	})
}

// choosyImage runs only on the machine on which it has first started, as if the others had a kernel that it cannot use.
// It knows that machine by the device of its store.
const choosyImage = `FROM busybox
CMD device=$(grep ' /data ' /proc/mounts | cut -d ' ' -f 1) && \
    { [ -e /data/index.html ] || echo "$device" >/data/index.html; } && \
    grep -qx "$device" /data/index.html && exec httpd -f -p "$PORT" -h /data
`

func TestARoundMovesBackAnAppThatDoesNotStartElsewhere(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	upIn(l, "choosy", map[string]string{"Dockerfile": choosyImage, "waypoint.hcl": fmt.Sprintf(notesProject, "choosy", "", "")})
	home := l.Machine(awaitVolumes(l, "choosy", isWhole).GetWriter())
	l.Until(recovery, func() error { return l.wantOutput(``, "machine", "check") })
	boot := home.BootID()

	t.Log("The round outlives the command that has started it.")
	interrupted := l.Laptop("timeout", "--foreground", "--signal=INT", "10", "waypoint", "machine", "reboot", "-all")
	harness.Prints(t, interrupted, 124, "The cluster goes on")
	harness.Prints(t, l.Laptop("waypoint", "machine", "patch"), 1, "it was moved back, and is ready there")

	if page, err := l.Get(urlOf("choosy")); err != nil || !strings.Contains(page, "/dev/") {
		t.Errorf("the app answers %q, %v", page, err)
	}
	if home.BootID() != boot {
		t.Error("the app's machine has rebooted")
	}
	awaitInStatus(l, "The reboots of the machines have stopped", "-project=choosy")
}

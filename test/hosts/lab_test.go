//go:build hosts

package hosts

import (
	"errors"
	"testing"
	"time"

	"waypoint/test/harness"
)

// The other tests prove nothing unless the machines of a lab behave like real ones in these ways.
func TestLabIsLikeRealMachines(t *testing.T) {
	l := Start(t, Ready)
	a, b, c := l.Machine("a"), l.Machine("b"), l.Machine("c")

	harness.Prints(t, l.Laptop("ssh", "ubuntu@a", "sudo docker run --rm busybox echo hello"), 0, "hello")
	harness.Prints(t, l.Laptop("ssh", "guest@a", "sudo", "-n", "true"), 1, "password is required")
	harness.Prints(t, a.Command("test -w /proc/sys/vm/swappiness || echo protected"), 0, "protected")

	before := a.BootID()
	a.Run("systemd-run --on-active=1ms --timer-property=AccuracySec=1ms reboot")
	b.Run("echo kept >unsynced; systemd-run --on-active=1ms --timer-property=AccuracySec=1ms poweroff")
	l.Until(2*time.Minute, func() error {
		now, err := Output(l.Laptop("ssh", "root@a", "cat /proc/sys/kernel/random/boot_id"))
		if now == before || b.Running() {
			return errors.New("machine a has not rebooted, or machine b is still on")
		}
		return err
	})

	c.Run("echo kept >synced && sync synced . && echo lost >unsynced")
	l.PowerOff("c")
	l.PowerOn("b", "c")
	harness.Prints(t, b.Command("cat unsynced"), 0, "kept")
	harness.Prints(t, c.Command("cat synced && ! test -s unsynced"), 0, "kept")

	l.Wipe(Empty, "c")
	harness.Prints(t, l.Laptop("ssh", "root@c", "! test -e synced && ! command -v docker && hostname"), 0, "c")
}

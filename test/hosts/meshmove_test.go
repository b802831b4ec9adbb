//go:build hosts

package hosts

import (
	"path/filepath"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
)

func TestAnAdoptedSwarmMovesIntoTheMesh(t *testing.T) {
	l := Start(t, Ready)
	byHand, err := filepath.Abs("by-hand")
	must.NoError(t, err)
	l.show(l.Laptop(byHand, Programs(), "a", "b", "c"))
	l.Waypoint("machine", "init", "root@a", "root@b", "ubuntu@c")
	l.Waypoint("machine", "settings", "-remote")
	l.Deploy()
	l.deployFiles("b")
	l.upload("before-the-move")
	stop := l.Visit()

	t.Log("Nothing stops without all machines, or without the user's word.")
	harness.Prints(t, l.Laptop("waypoint", "machine", "init", "root@a", "-network=mesh", approve), 1, "together")
	move := []string{"waypoint", "machine", "init", "root@a", "root@b", "ubuntu@c", "-network=mesh"}
	harness.Prints(t, l.Laptop(move...), 2, "The apps stay down")
	must.NoError(t, sign(l, "before the move"))

	move = append(move, approve)
	l.interruptAt("making a new swarm", move[1:]...)
	printed := harness.Prints(t, l.Laptop(move...), 3, "waypoint up -remote -workspace=default")
	t.Log(printed)
	wantAll(t, printed, "start project guestbook", "start project files")
	awaitSwarm(l, "10.197.0.")

	l.Deploy()
	l.Waypoint("up", "-p="+filepath.Join(l.Home(), "files"))
	if count := stop(); count.Lost > 0 { // This waits for a confirmed write.
		t.Errorf("confirmed writes are lost: %s", count)
	}
	l.wantFiles("before-the-move")
	l.wantWhole("a", "b", "c")
	primary, _ := splitByPrimary(l)
	l.Until(time.Minute, func() error {
		return primary.Command(`[ "$(pgrep --count --full '^postgres:.* walsender .* streaming')" = 2 ]`).Run()
	})

	for _, m := range l.Machines {
		m.Install("tcpdump")
	}
	if seen := capture(t, l, "eth0", "waypoint0"); seen["eth0"] || !seen["waypoint0"] {
		t.Errorf("the interfaces on which an entry was seen: %v", seen)
	}
	mtu := "docker run --rm --network " + guestbookNetwork + " busybox cat /sys/class/net/eth0/mtu"
	harness.Prints(t, primary.Command(mtu), 0, "1370")
	wantSwarmClosed(t, l)

	t.Log("The same command stops nothing once the swarm has moved.")
	harness.Prints(t, l.Laptop(move...), 0, "is set up")
	must.NoError(t, sign(l, "after the move"))
}

//go:build hosts

package hosts

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/version"
)

const approve = "-auto-approve"

// TestUpgradeFromReleasedIsUnnoticed takes a cluster that was set up by hand through each later release.
func TestUpgradeFromReleasedIsUnnoticed(t *testing.T) {
	l := StartReleased(t)
	stop := l.Visit()

	// Servers of 0.2 know no machines, so they need the command line of 0.7.
	l.Use(Released(t, "0.7"))
	l.Waypoint("machine", "init", "root@a", "root@b", "ubuntu@c")
	l.Waypoint("machine", "upgrade", "-from="+Released(t, "0.3"), approve)
	l.Use(Programs())

	from := "-from=" + Released(t, "0.4")
	wantAll(t, refused(t, l, "machine", "upgrade", approve), "run 0.4, then 0.5, then 0.6, then 0.7 first")
	failUpgradeAndGoBack(t, l, from)
	l.interruptAt("restarting waypoint-server", "machine", "upgrade", from, approve)
	for _, release := range []string{"0.4", "0.5", "0.6", "0.7"} {
		l.Waypoint("machine", "upgrade", "-from="+Released(t, release), approve)
	}
	stop().WantUnnoticed(t)

	// The database still has the image of release 0.2.
	wantAll(t, refused(t, l, "machine", "upgrade", approve), "lack waypoint-member")
	l.Use(Released(t, "0.7"))
	l.Waypoint("up", "-remote", "-force")
	l.awaitMembers("db", "3 of 3 members")

	stop = l.Visit()
	upgradeFrom(l, "0.7")
	stop().WantUnnoticed(t)

	for _, name := range []string{"a", "b", "c"} {
		m := l.Machine(name)
		m.Run("systemctl is-active waypoint-server waypoint-runner waypoint-machine")
		harness.Prints(t, m.Command("/var/lib/waypoint-previous/bin/waypoint version -client"), 0, version.Build().GetPrevious()+".")
	}
	harness.Prints(t, l.Laptop("waypoint", "machine", "upgrade"), 0, "already")
}

// failUpgradeAndGoBack lets the upgrade meet a server that does not come back, so that it goes back by itself.
func failUpgradeAndGoBack(t *testing.T, l *Lab, from string) {
	const dropIn = "/etc/systemd/system/waypoint-server.service.d"
	for _, m := range l.Machines {
		m.Run(`dir=` + dropIn + `
			mkdir -p $dir
			printf '[Service]\nExecStartPre=/bin/sh -c "waypoint version -client | grep -qF 0.3."\n' >$dir/only-old.conf
			systemctl daemon-reload`)
	}
	printed := refused(t, l, "machine", "upgrade", from, approve)
	wantAll(t, printed, "The upgrade was undone")
	if n := strings.Count(printed, ": installing "); n != 1 {
		t.Fatalf("%d machines were changed", n)
	}
	l.Until(time.Minute, func() error { return l.wantOutput(`(?s)(alive +voter +0\.3\..*){3}`, "operator", "members") })
	for _, m := range l.Machines {
		m.Run("rm " + dropIn + "/only-old.conf && systemctl daemon-reload")
	}
}

// TestMachinesAreReplacedAndRemoved moves a volume and a member of a database from machine to machine.
func TestMachinesAreReplacedAndRemoved(t *testing.T) {
	l := StartCluster(t)
	l.deployFiles("b")
	l.upload("backed-up")
	l.Waypoint("volume", "backup", "-project=files")
	l.upload("too-late")

	t.Log("b is gone, and its successor has its name and its address")
	stop := l.Visit()
	l.PowerOff("b")
	l.Until(2*time.Minute, func() error { return l.wantOutput(`b .* dead`, "operator", "members") })
	l.Wipe(Ready, "b")
	harness.Prints(t, l.Laptop("waypoint", "machine", "replace", "x", "root@b", approve), 1, `no machine "x"`)
	harness.Prints(t, l.Laptop("waypoint", "machine", "replace", "b", "guest@b", approve), 1, "sudo")
	harness.Prints(t, l.Laptop("waypoint", "machine", "replace", "b", "root@b"), 2, "from its backup of")
	l.interruptAt("installing Waypoint", "machine", "replace", "b", "root@b", approve)
	l.Waypoint("machine", "replace", "b", "root@b", approve)
	l.wantFiles("backed-up")
	l.wantWhole("a", "b", "c")
	harness.Prints(t, l.Machine("b").Command("systemctl show -p NRestarts waypoint-runner"), 0, "NRestarts=0")

	t.Log("b still runs")
	l.upload("newest")
	l.Add(Ready, "d")
	l.Waypoint("machine", "replace", "b", "root@d", approve)
	l.wantFiles("backed-up", "newest")
	l.wantWhole("a", "c", "d")
	l.Machine("b").Run(`! systemctl is-active waypoint-server waypoint-runner waypoint-machine &&
		! systemctl is-enabled waypoint-server && ! ip link show waypoint0 && ls /var/lib/docker/volumes/*uploads*/_data/newest`)
	l.PowerOff("b")

	t.Log("d is no longer needed")
	l.interruptAt("leaving the swarm", "machine", "remove", "d", approve)
	l.Waypoint("machine", "remove", "d", approve)
	l.wantFiles("backed-up", "newest")
	harness.Prints(t, l.Laptop("waypoint", "machine", "remove", "d"), 0, "removed already")
	harness.Prints(t, l.Laptop("waypoint", "machine", "remove", "c", approve), 1, "-force")
	stop().WantNoLoss(t)
}

func TestRecoveryFromTheLastMachine(t *testing.T) {
	l := StartCluster(t)
	l.Until(2*time.Minute, func() error { return l.wantOutput(`synchronous replica`, "database", "status", "db") })
	survivor := regexp.MustCompile(`db-\d +(\w) +synchronous replica`).FindStringSubmatch(l.Waypoint("database", "status", "db"))[1]
	lost := slices.DeleteFunc([]string{"a", "b", "c"}, func(name string) bool { return name == survivor })
	l.deployFiles(lost[0])
	l.upload("backed-up")
	l.Waypoint("volume", "backup", "-project=files")
	command := []string{"waypoint", "machine", "recover", "root@" + survivor, approve}
	harness.Prints(t, l.Laptop(command...), 1, "has a quorum")

	stop := l.Visit()
	l.PowerOff(lost...)
	l.Until(2*time.Minute, func() error { return l.wantOutput(`(?s)(dead.*){2}`, "operator", "members", "-stale") })
	l.interruptAt("recovering the swarm", command[1:]...)
	l.Waypoint(command[1:]...)
	stop().WantNoLoss(t) // This waits for a confirmed write.
	l.wantFiles("backed-up")
	harness.Prints(t, l.Laptop(command...), 1, "has a quorum")

	l.Wipe(Ready, lost...)
	l.Waypoint("machine", "add", "root@"+lost[0], "root@"+lost[1])
	l.wantWhole("a", "b", "c")
}

// interruptAt runs waypoint, and presses Ctrl-C when a line of its progress has a text.
func (l *Lab) interruptAt(text string, args ...string) {
	l.t.Helper()
	cmd := l.Laptop(append([]string{"waypoint"}, args...)...)
	stderr, err := cmd.StderrPipe()
	must.NoError(l.t, err)
	must.NoError(l.t, cmd.Start())
	var progress string
	interrupted := false
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		progress += lines.Text() + "\n"
		if !interrupted && strings.Contains(progress, text) {
			interrupted = true
			must.NoError(l.t, cmd.Process.Signal(os.Interrupt))
		}
	}
	err = cmd.Wait()
	l.t.Logf("$ waypoint %s\n%s", strings.Join(args, " "), progress)
	if !interrupted || err == nil {
		l.t.Fatalf("the command was not interrupted at %q: %v", text, err)
	}
}

// wantOutput returns an error unless waypoint succeeds, and its output matches a pattern.
func (l *Lab) wantOutput(pattern string, args ...string) error {
	printed, err := Output(l.Laptop(append([]string{"waypoint"}, args...)...))
	if err == nil && !regexp.MustCompile(pattern).MatchString(printed) {
		err = fmt.Errorf("waypoint %s does not print %s:\n%s", strings.Join(args, " "), pattern, printed)
	}
	return err
}

// wantWhole is like awaitCluster, and also waits for the three members of the guestbook's database.
func (l *Lab) wantWhole(names ...string) {
	l.t.Helper()
	l.Until(5*time.Minute, func() error { return l.wantOutput(`^\+ .* 3 of 3 members`, "database", "status") })
	l.awaitCluster(names...)
}

// awaitCluster waits until exactly these machines have a server that votes, and manage the swarm.
func (l *Lab) awaitCluster(names ...string) {
	l.t.Helper()
	servers := `^.*\n. +` + strings.Join(names, ` .* alive +voter .*\n. +`) + ` .* alive +voter .*(\n\n|\s*$)`
	l.Until(2*time.Minute, func() error {
		err := l.wantOutput(servers, "operator", "members")
		if err != nil {
			return errors.Join(err, l.endProbations())
		}
		return nil
	})
	l.Until(2*time.Minute, func() error {
		nodes, err := l.Machine(names[0]).Try(`docker node ls --format '{{.Hostname}} {{.Status}} {{ne .ManagerStatus ""}}' | xargs`)
		if err == nil && nodes != strings.Join(names, " Ready true ")+" Ready true" {
			err = fmt.Errorf("the swarm has: %s", nodes)
		}
		return err
	})
}

// endProbations resumes the machines that the cluster has drained and that are healthy again, as the status offers.
func (l *Lab) endProbations() error {
	machines, err := machinesNow(l)
	for _, status := range machines {
		m := status.GetMachine()
		if m.GetDrain().IsAutomatic() && m.GetImpairment() == nil && status.GetUp() {
			_, err = Output(l.Laptop("waypoint", "machine", "resume", m.GetName()))
		}
	}
	return err
}

// deployFiles deploys the project files, whose volume is on a machine and is backed up to the others.
func (l *Lab) deployFiles(host string) {
	l.t.Helper()
	dir := filepath.Join(l.Home(), "files")
	must.NoError(l.t, os.CopyFS(dir, os.DirFS("testdata/files")))
	l.Waypoint("up", "-p="+dir, "-host="+host)
	must.NoError(l.t, l.wantOutput(`uploads .*\b`+host+`\b`, "volume", "list", "-project=files"))
}

func (l *Lab) upload(name string) {
	l.t.Helper()
	l.Waypoint("exec", "-project=files", "-app=store", "--", "touch", "/data/"+name)
}

// wantFiles waits until the app with the volume runs, and sees exactly these files.
func (l *Lab) wantFiles(names ...string) {
	l.t.Helper()
	l.Until(2*time.Minute, func() error {
		return l.wantOutput(`^`+strings.Join(names, `\s+`)+`\s*$`, "exec", "-project=files", "-app=store", "--", "ls", "/data")
	})
}

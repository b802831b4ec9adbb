//go:build hosts

package hosts

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"waypoint/api/machinepb"
	"waypoint/test/must"
)

const (
	breakBuilder = `printf '%s\n' '#!/bin/sh' '[ "$1 $2" != "build --quiet" ] || { echo buildx has crashed >&2; exit 1; }' \
		'exec /usr/bin/docker "$@"' >/usr/local/bin/docker; chmod +x /usr/local/bin/docker`
	mendBuilder = `rm /usr/local/bin/docker`
)

// wantFailedTrial runs a command that must fail, and must blame one machine.
func wantFailedTrial(l *Lab, command string, texts ...string) {
	l.t.Helper()
	cmd := l.Laptop(strings.Fields("waypoint machine " + command)...)
	printed, _ := cmd.CombinedOutput()
	l.t.Logf("$ waypoint machine %s\n%s", command, printed)
	text := strings.Join(strings.Fields(string(printed)), " ")
	if code := cmd.ProcessState.ExitCode(); code != 1 || strings.Contains(text, "Ready") || strings.Count(text, "Remedy:") != 1 {
		l.t.Errorf("got the exit code %d, want 1 with one remedy and without Ready", code)
	}
	wantAll(l.t, text, texts...)
}

func awaitNoTrialRemains(l *Lab) {
	l.t.Helper()
	const list = `{ docker ps -a; docker images; docker network ls; cat /proc/mounts
		find /var/lib/waypoint-machine /var/lib/waypoint-volumes -maxdepth 3; } | grep -E '[-/]trial$|waypoint-(trial|scratch)' || true`
	l.Until(2*time.Minute, func() error {
		for _, m := range l.Machines {
			if left := m.Run(list); left != "" {
				return fmt.Errorf("%s still has %s", m.Name, left)
			}
		}
		return nil
	})
}

func TestTrialNamesFaults(t *testing.T) {
	l := Start(t, Ready)
	b := l.Machine("b")
	b.Run(breakBuilder)
	wantFailedTrial(l, "init root@a root@b ubuntu@c -domain="+Domain, `b fails the step "build"`, "buildx has crashed")
	b.Run(mendBuilder)
	wantAll(t, l.Init(), "Ready: a, b, c.")
	for _, fault := range []struct{ packets, step, text string }{
		{"tcp dport 443", "ports", b.Addr + ":443 does not answer"},
		{"udp dport 4789 meta length gt 1300", "reach", "lower the MTU"},
		{"meta l4proto udp meta length gt 1400", "ports", "lower the MTU"},
	} {
		b.Run(`nft 'table inet fault { chain in { type filter hook input priority -100; iif != lo ` + fault.packets + ` drop; }; }'`)
		wantFailedTrial(l, "check -trial", fmt.Sprintf("b fails the step %q", fault.step), fault.text)
		b.Run("nft delete table inet fault")
	}
	awaitNoTrialRemains(l)
}

func TestTrialLeavesNothingAndSkipsWhatCannotWork(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	deployNotes(l, "notes", "", "")
	a := l.Machine("a")
	for _, crashes := range []bool{false, true} {
		cmd := l.Laptop("waypoint", "machine", "check", "-trial")
		must.NoError(t, cmd.Start())
		a.Run(`timeout 120 sh -c 'until [ -e /var/lib/waypoint-machine/trial/network ] && docker ps -a | grep -q waypoint-trial; do sleep 0.1; done'`)
		if crashes {
			a.Run("systemctl kill --signal=KILL waypoint-machine")
		}
		_ = cmd.Process.Signal(os.Interrupt)
		_ = cmd.Wait()
		awaitNoTrialRemains(l)
	}
	l.Waypoint("machine", "drain", "c", "-force")
	startedAt := time.Now()
	wantAll(t, l.Waypoint("machine", "check", "-trial"), `c skips the step "reach"`, "Passed the trial: a, b, c.")
	t.Logf("the trial took %s", time.Since(startedAt))

	l.PowerOff("c")
	result := &machinepb.TrialResult{}
	l.Until(3*time.Minute, func() error {
		printed, err := Output(l.Laptop("waypoint", "machine", "check", "-trial", "-json"))
		if err != nil {
			return err
		}
		return protojson.Unmarshal([]byte(printed), result)
	})
	wantAll(t, fmt.Sprint(result.GetTried(), result.GetSkipped()), "[a b]", "it is down")

	l.Add(Ready, "d")
	l.Machine("d").Run(breakBuilder)
	wantFailedTrial(l, "replace c root@d -auto-approve", `d fails the step "build"`)
	l.Machine("d").Run(mendBuilder)
	wantAll(t, l.Waypoint("machine", "replace", "c", "root@d", "-auto-approve"), "trying a build", "Ready: d.")
}

func TestTrialOfOneMachineAndOfAWorkerDisturbsNoSite(t *testing.T) {
	l := startNetwork(t)
	l.Add(Ready, "a", "b")
	a := l.Machine("a")
	l.Waypoint("machine", "init", "root@a", "-servers=1", "-network=none", "-domain="+Domain)
	if left := a.Run("ls -A /var/lib/waypoint-volumes"); left != "" {
		t.Errorf("the directory for volumes has %s", left)
	}
	wantAll(t, l.Waypoint("machine", "add", "root@b"), "trying to copy a write", "Ready: b.")
	deployNotes(l, "notes", "", "")
	const trials = 2
	ended := make(chan error, trials)
	for range trials {
		go func() {
			_, err := Output(l.Laptop("waypoint", "machine", "check", "-trial"))
			ended <- err
		}()
	}
	for len(ended) < trials {
		_, err := l.Get(urlOf("notes") + "?check")
		must.NoError(t, err)
	}
	for range trials {
		must.NoError(t, <-ended)
	}
	awaitNoTrialRemains(l)
}

//go:build hosts

package hosts

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/test/harness"
	"waypoint/test/must"
)

var bars = flag.Bool("bars", false, "fail if a figure misses its bar, which needs quiet cores")

// These are the longest pauses of writes, beside the app's own stop and start.
const (
	deploymentBar = 2 * time.Second
	moveBar       = 3 * time.Second
	takeoverBar   = 7 * time.Second
	// holdBar is for a whole site, during an atomic update or a restore.
	holdBar = 15 * time.Second
	// rehearsedHoldBar is for a rehearsed update of apps with checks.
	rehearsedHoldBar = 7 * time.Second
)

// timedApache runs Apache, and leaves a file in the volume at each step of its life.
const timedApache = `step() { touch "/data/step.$1.$life"; }
life=$(cat /proc/sys/kernel/random/uuid)
step started
setsid apache2-foreground &
apache=$!
trap 'step signaled; kill -WINCH $apache; wait $apache; step ended; exit' TERM
until grep -qs ':0050 0*:0000 0A' /proc/net/tcp /proc/net/tcp6; do sleep 0.02; done
step listening
wait $apache
`

// statelessCompose is an app without volumes that starts at once.
const statelessCompose = `services:
  stateless:
    image: busybox
    restart: always
    command: [sh, -c, "echo here >/tmp/index.html; exec httpd -f -p 8080 -h /tmp"]
    ports: ["8080:8080"]
`

// TestPausesOfVolumes measures for how long visitors of an app with a volume wait, and those of an app without one.
func TestPausesOfVolumes(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	deployTimed(l)
	testPauses(l)
}

func testPauses(l *Lab) {
	subtest(l, "deployment", pauseOfDeployment)
	subtest(l, "move", pauseOfMove)
	subtest(l, "freeze", frozenWriterKeepsItsVolume)
	subtest(l, "reboot", pauseOfReboot)
	subtest(l, "takeover from a follower", func(l *Lab) {
		pauseOfTakeover(l, without([]string{"a", "b", "c"}, []string{raftLeader(l), awaitSpare(l)})[0])
	})
	subtest(l, "takeover from the leader of Raft", func(l *Lab) {
		if raftLeader(l) == awaitSpare(l) {
			l.Waypoint("operator", "raft", "transfer-leader")
		}
		pauseOfTakeover(l, raftLeader(l))
	})
	subtest(l, "takeover from the former spare", func(l *Lab) { pauseOfTakeover(l, awaitSpare(l)) })

	upIn(l, "stateless", map[string]string{"compose.yaml": statelessCompose})
	subtest(l, "an app without volumes loses a follower", func(l *Lab) {
		pauseWithoutVolumes(l, without([]string{"a", "b", "c"}, []string{raftLeader(l), awaitSpare(l)})[0])
	})
	subtest(l, "an app without volumes loses the former spare", func(l *Lab) { pauseWithoutVolumes(l, awaitSpare(l)) })
}

// awaitOtherSpare waits until the swarm's leadership has left a machine that has got work.
func awaitOtherSpare(l *Lab, busy string) {
	l.Until(recovery, func() error {
		if swarmLeader(l) == busy {
			return fmt.Errorf("machine %s has work, and still leads the swarm", busy)
		}
		return nil
	})
	awaitSpare(l)
}

// deployTimed deploys the app on SQLite with a new layer of 50 MB.
func deployTimed(l *Lab, flags ...string) {
	const layers = `COPY timed.sh /
RUN echo %d && head -c 50000000 /dev/urandom >/ballast
STOPSIGNAL SIGTERM
CMD ["sh", "/timed.sh"]
`
	files := filesOf(l, "testdata/notes")
	files["timed.sh"] = timedApache
	files["Dockerfile"] += fmt.Sprintf(layers, time.Now().UnixNano())
	files["waypoint.hcl"] = fmt.Sprintf(notesProject, "timed", "", "")
	upIn(l, "timed", files, flags...)
}

func pauseOfDeployment(l *Lab) {
	moveTo(l, "timed", "b")
	wantPause(l, deploymentBar, func() { deployTimed(l, "-host=a") }).wantNoFailure(l)
}

func pauseOfMove(l *Lab) {
	to := awaitVolumes(l, "timed", isWhole).GetConfirmers()[0]
	wantPause(l, moveBar, func() { moveTo(l, "timed", to) }).wantNoFailure(l)
}

// pauseOfReboot avoids the swarm's leader, after whose reboot the volume would return during an election.
func pauseOfReboot(l *Lab) {
	writer := without([]string{"a", "b", "c"}, []string{swarmLeader(l)})[0]
	moveTo(l, "timed", writer)
	wantPause(l, moveBar, func() { rebootWhenAllowed(l, l.Machine(writer)) })
}

func pauseOfTakeover(l *Lab, writer string) {
	moveTo(l, "timed", writer)
	awaitOtherSpare(l, writer)
	wantPause(l, takeoverBar, func() { l.PowerOff(writer) })
	l.PowerOn(writer)
	l.awaitCluster("a", "b", "c")
	awaitVolumes(l, "timed", isWhole)
}

// pauseWithoutVolumes cuts the power of the machine that has the only instance of an app.
func pauseWithoutVolumes(l *Lab, machine string) {
	awaitShares(l)
	moveStatelessApp(l, "stateless", "stateless", machine)
	awaitOtherSpare(l, machine)
	other := without([]string{"a", "b", "c"}, []string{machine})[0]
	awaitText(l, other, urlOf("stateless"), "here")
	client := DialFunc(l.Dial).clientOf(Addr(other))

	cut := time.Now()
	l.PowerOff(machine)
	l.Until(recovery, func() error {
		// A request that has gone to the lost machine must not hide the app's return.
		ctx, cancel := context.WithTimeout(l.t.Context(), time.Second)
		defer cancel()
		_, err := get(ctx, client, urlOf("stateless"))
		return err
	})
	pause := time.Since(cut)
	l.t.Logf("the app has paused for %.2f s", pause.Seconds())
	if pause > takeoverBar && *bars {
		l.t.Errorf("the bar is %s", takeoverBar)
	}
	l.PowerOn(machine)
	l.awaitCluster("a", "b", "c")
}

func frozenWriterKeepsItsVolume(l *Lab) {
	leader := raftLeader(l)
	for _, writer := range []string{without([]string{"a", "b"}, []string{leader})[0], leader} {
		moveTo(l, "timed", writer)
		before := awaitVolumes(l, "timed", isWhole)
		app := notesAt(l, "timed", urlOf("timed"))
		verify := visitAll(l, app)
		l.do("freeze", writer, "2")
		must.NoError(l.t, harness.Pause(l.t.Context(), 5*time.Second)) // A takeover would have begun by then.
		verify()
		l.t.Logf("writes have paused for %s", app.longestPause())
		if after := awaitVolumes(l, "timed", isWhole); after.GetGeneration() != before.GetGeneration() {
			l.t.Errorf("machine %s has lost its volume: %v", writer, after)
		}
	}
}

// wantPause visits the app during an event, logs the steps of the longest pause, and compares that pause with a bar.
func wantPause(l *Lab, bar time.Duration, event func()) *site {
	l.t.Helper()
	app := notesAt(l, "timed", urlOf("timed"))
	app.pause = pace
	verify := visitAll(l, app)
	event()
	verify()
	from, to := app.longestWait()
	var own time.Duration
	at := map[string]time.Time{}
	for _, s := range stepsOfTimed(l) {
		// The next writer confirms the old instance's last answers before the app is back.
		isAway := at["ended"].After(at["listening"])
		if isAway && s.at.After(to) {
			to = s.at
		}
		if s.at.Before(from.Add(-time.Second)) || s.at.After(to) {
			continue
		}
		l.t.Logf("%5.2f s: %s", s.at.Sub(from).Seconds(), s.name)
		at[s.name] = s.at
	}
	for first, last := range map[string]string{"signaled": "ended", "started": "listening"} {
		if !at[first].IsZero() && !at[last].IsZero() {
			own += at[last].Sub(at[first])
		}
	}
	if at["started"].Before(at["ended"]) {
		l.t.Error("the next instance has not started after the end of the old one")
	}
	pause := to.Sub(from)
	l.t.Logf("writes have paused for %.2f s from %s, which is %.2f s beside the app's stop and start",
		pause.Seconds(), from.Format("15:04:05.000"), (pause - own).Seconds())
	if pause-own > bar && *bars {
		l.t.Errorf("the bar is %s", bar)
	}
	return app
}

// longestWait returns the longest time in which no write was confirmed, or for which one write has waited.
func (s *site) longestWait() (from, to time.Time) {
	for i, r := range s.confirmed[1:] {
		for _, since := range []time.Time{s.confirmed[i].confirmed, r.sent} {
			if r.confirmed.Sub(since) > to.Sub(from) {
				from, to = since, r.confirmed
			}
		}
	}
	return from, to
}

type timedStep struct {
	name string
	at   time.Time
}

// stepsOfTimed returns, in their order, the steps of timedApache and those of the volume's last handover.
func stepsOfTimed(l *Lab) []timedStep {
	v := awaitVolumes(l, "timed", func(v *copiespb.Volume) bool { return v.GetPhase() == copiespb.Volume_PHASE_ACTIVE })
	steps := []timedStep{{"handover", v.GetHandover().GetStartedAt().AsTime()}, {"active", v.GetPhaseAt().AsTime()}}
	list := l.Machine(v.GetWriter()).Run("cd " + copiespb.Path(v.GetId()) + " && stat --format='%n %.9Y' step.*")
	for line := range strings.Lines(list) {
		var file string
		var seconds float64
		_, err := fmt.Sscan(line, &file, &seconds)
		must.NoError(l.t, err)
		steps = append(steps, timedStep{strings.Split(file, ".")[1], time.UnixMilli(int64(seconds * 1000))})
	}
	slices.SortFunc(steps, func(a, b timedStep) int { return a.at.Compare(b.at) })
	return steps
}

func raftLeader(l *Lab) (leader string) {
	l.Until(recovery, func() error {
		machines, err := machinesNow(l)
		for _, status := range machines {
			if slices.Contains(status.GetRoles(), "leader") {
				leader = status.GetMachine().GetName()
				return nil
			}
		}
		return fmt.Errorf("the servers have no leader: %v", err)
	})
	return leader
}

// swarmLeader waits until each manager knows that all nodes are ready.
func swarmLeader(l *Lab) (leader string) {
	const script = `nodes=$(docker node ls --format='{{.Hostname}} {{.Status}} {{.ManagerStatus}}') &&
		! grep -vE 'Ready (Leader|Reachable)' <<<"$nodes" && grep -oP '^\w+(?= Ready Leader)' <<<"$nodes"`
	for _, m := range l.Machines {
		l.Until(recovery, func() (err error) {
			leader, err = m.Try(script)
			return err
		})
	}
	return leader
}

//go:build faults

package machines_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"waypoint/api/databasepb"
	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/machines"
	"waypoint/test/must"
)

const oneSecond = 20 // writes

// TestRedisFailsOver counts confirmed writes while the primary is lost in several ways. Replication is asynchronous, so a few may
// be missing after a failure, but none after a switchover.
func TestRedisFailsOver(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	t.Cleanup(cancel)
	r := &redisTest{t, ctx, start(t, ctx)}
	r.deploy()
	r.sees("asynchronous: the last writes before a failure can be lost", "database", "status")

	r.measure("switchover", 0, func(int) { r.sees("is the primary of cache", "database", "switchover") }, func(int) {})
	r.measure("container killed", oneSecond, func(primary int) { must.NoError(t, r.member(primary).Kill(ctx)) }, func(int) {})
	r.measure("data lost", oneSecond, func(primary int) {
		member := r.member(primary)
		_, err := member.Machine.Docker(ctx, "exec", member.ID, "rm", "-r", "/waypoint/data/redis", "/waypoint/data/sentinel.conf")
		must.NoError(t, errors.Join(err, member.Kill(ctx)))
	}, func(int) {})
	r.measure("all containers killed", oneSecond, func(int) {
		for _, member := range []machines.Container{r.member(0), r.member(1), r.member(2)} {
			must.NoError(t, member.Kill(ctx))
		}
	}, func(int) {})
	r.cutOff()
	r.sees("Backed up cache", "database", "backup")
	r.measure("machine off", oneSecond,
		func(primary int) { must.NoError(t, r.Kill(r.Cluster.Nodes[primary])) },
		func(primary int) { must.NoError(t, r.Boot(ctx, r.Cluster.Nodes[primary])) })
	r.sees("Restored and checked", "database", "backup", "-test")

	want := strings.TrimSpace(r.sees("", "database", "connect", "--", "SCARD", "writes"))
	change(t, r.Swarm, "64mb", "65mb")
	r.sees("3 of 3 members", "up")
	r.sees("68157440", "database", "connect", "-admin", "--", "CONFIG", "GET", "maxmemory")
	r.sees("restored the backup of", "database", "restore", "-as=copy")
	r.sees(want, "database", "connect", "copy", "--", "SCARD", "writes")
}

type redisTest struct {
	t   *testing.T
	ctx context.Context
	*machines.Swarm
}

// deploy creates the database, and an app on each machine.
func (r *redisTest) deploy() {
	r.t.Helper()
	must.NoError(r.t, r.Load(r.ctx, dockerd.Redis))
	must.NoError(r.t, harness.WriteRedisProject(r.Cluster, 3, ""))
	r.t.Cleanup(func() {
		if r.t.Failed() {
			out, err := r.Cluster.Run(context.Background(), "logs", "-app=cache")
			r.t.Log(out, err)
		}
	})
	r.sees("3 of 3 members", "up")
}

func (r *redisTest) sees(want string, args ...string) string {
	r.t.Helper()
	return sees(r.t, r.ctx, r.Swarm, want, args...)
}

// member returns the container of the member on a machine.
func (r *redisTest) member(machine int) machines.Container {
	r.t.Helper()
	m := r.Machines[machine]
	list, err := m.Docker(r.ctx, "ps", "--quiet", "--filter=label=waypoint.database", "--filter=volume=/waypoint/data")
	must.NoError(r.t, err)
	return machines.Container{Machine: m, ID: list}
}

// primary waits until all members serve.
func (r *redisTest) primary() (primary *databasepb.Member) {
	r.t.Helper()
	within(r.t, r.ctx, 4*time.Minute, func() error {
		var list databasepb.ListDatabasesResponse
		if err := r.Cluster.Query(r.ctx, &list, "database", "status", "cache"); err != nil {
			return err
		}
		status := list.GetDatabases()[0]
		if primary = status.With(databasepb.Role_ROLE_PRIMARY).GetMember(); !status.GetHealthy() {
			return errors.New(status.GetSummary())
		}
		return nil
	})
	return primary
}

// measure writes from another machine than the primary's, through a fault and its repair. They get the index of the primary's.
func (r *redisTest) measure(name string, mayLose int, fault, repair func(primary int)) {
	r.t.Helper()
	old := r.primary()
	at := slices.IndexFunc(r.Machines, func(m *machines.Machine) bool { return m.Name == old.GetHost() })
	w := r.startWriter(func(i int) bool { return i != at }, strings.ReplaceAll(name, " ", "-"))
	defer w.stop()
	within(r.t, r.ctx, time.Minute, w.more(20))
	fault(at)
	within(r.t, r.ctx, 2*time.Minute, w.more(100))
	repair(at)
	next := r.primary()
	within(r.t, r.ctx, time.Minute, w.more(20))
	r.t.Logf("%s: the primary was %s and is %s", name, old.GetName(), next.GetName())
	r.count(name, w, mayLose)
}

// cutOff also writes from the primary's own side, where writes are lost until it notices that it has no replica.
func (r *redisTest) cutOff() {
	var inside *writer
	r.measure("cut off", oneSecond, func(primary int) {
		inside = r.startWriter(func(i int) bool { return i == primary }, "inside")
		r.t.Cleanup(inside.stop)
		within(r.t, r.ctx, time.Minute, inside.more(20))
		must.NoError(r.t, machines.Cut(r.ctx, r.Machines[primary], slices.Delete(slices.Clone(r.Machines), primary, primary+1)...))
	}, func(int) {
		inside.stop()
		must.NoError(r.t, machines.Heal(r.ctx, r.Machines...))
		within(r.t, r.ctx, 3*time.Minute, func() error { return r.Managers(r.ctx, len(r.Machines)) })
	})
	r.count("cut off, on its side", inside, 6*oneSecond)
}

// count stops a writer, and looks for what was confirmed to it.
func (r *redisTest) count(name string, w *writer, mayLose int) {
	r.t.Helper()
	w.stop()
	stored, err := r.Cluster.Run(r.ctx, "database", "connect", "--", "SMEMBERS", "writes")
	must.NoError(r.t, err)
	all := strings.Fields(stored)
	lost := slices.DeleteFunc(slices.Clone(w.confirmed), func(value string) bool { return slices.Contains(all, value) })
	r.t.Logf("%s: %d writes confirmed, %d lost, longest pause %.1f s", name, len(w.confirmed), len(lost), w.pause.Seconds())
	if len(lost) > mayLose || w.pause > 30*time.Second {
		r.t.Errorf("%s: want at most %d lost writes and a pause of 30 s; lost: %v", name, mayLose, lost)
	}
}

// writeScript adds a value that begins with $2 to a set every 50 ms, through the URL $1, and prints those that are confirmed. Like an
// app, it keeps its connection until that fails. It ends with its input.
const writeScript = `[[ $1 =~ ^redis://(.*):(.*)@(.*):(.*)$ ]] || exit 1
	url=("${BASH_REMATCH[@]}") n=0
	trap '' PIPE
	call() { printf '%s\r\n' "$1" >&3 && read -r -t 2 answer <&3 && [[ $answer == [+:]* ]]; }
	while read -r -t 0.05 || (($? > 128)); do
		n=$((n + 1))
		if { [[ -n $open ]] || { exec 3<>"/dev/tcp/${url[3]}/${url[4]}" && call "AUTH ${url[1]} ${url[2]}"; }; } && call "SADD writes $2-$n"; then
			open=yes && echo "$2-$n"
		else
			open= && exec 3>&-
		fi
	done`

type writer struct {
	stop func()

	mu        sync.Mutex
	confirmed []string
	pause     time.Duration
}

// startWriter runs writeScript in an instance of the app on one of the machines, by their indexes, that fit.
func (r *redisTest) startWriter(fits func(int) bool, prefix string) *writer {
	r.t.Helper()
	url, err := r.Cluster.Run(r.ctx, "exec", "-app=client", "--", "printenv", "REDIS_URL")
	must.NoError(r.t, err)
	var cmd *exec.Cmd
	for i, m := range r.Machines {
		if list, _ := m.Docker(r.ctx, "ps", "--quiet", "--filter=label=waypoint.app=client"); fits(i) && list != "" {
			cmd = exec.CommandContext(r.ctx, "docker", "exec", "--interactive", strings.Fields(list)[0], "bash", "-c", writeScript, "bash", strings.TrimSpace(url), prefix)
			m.Enter(cmd)
			break
		}
	}
	if cmd == nil {
		r.t.Fatal("the app runs on no machine that fits")
	}
	input, err := cmd.StdinPipe()
	must.NoError(r.t, err)
	output, err := cmd.StdoutPipe()
	must.NoError(r.t, err)
	must.NoError(r.t, cmd.Start())
	var reading sync.WaitGroup
	w := &writer{stop: sync.OnceFunc(func() {
		_ = input.Close()
		reading.Wait()
		_ = cmd.Wait()
	})}
	reading.Go(func() {
		var last time.Time
		for lines := bufio.NewScanner(output); lines.Scan(); last = time.Now() {
			w.mu.Lock()
			if w.confirmed = append(w.confirmed, lines.Text()); !last.IsZero() {
				w.pause = max(w.pause, time.Since(last))
			}
			w.mu.Unlock()
		}
	})
	return w
}

// more returns a check that n more writes have been confirmed than now.
func (w *writer) more(n int) func() error {
	count := func() int {
		w.mu.Lock()
		defer w.mu.Unlock()
		return len(w.confirmed)
	}
	before := count()
	return func() error {
		if got := count() - before; got < n {
			return fmt.Errorf("%d of %d more writes were confirmed", got, n)
		}
		return nil
	}
}

//go:build faults

package machines_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/machines"
	"waypoint/test/must"
	"waypoint/test/s3"
)

// TestRedisOfThreeMembersIsConverted upgrades a cluster of release 0.7 under writes, and then restores its backups.
func TestRedisOfThreeMembersIsConverted(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 40*time.Minute)
	t.Cleanup(cancel)
	r := &redisTest{t, ctx, startServersOf(t, ctx, buildRelease(t, ctx, "0.7"))}
	r.deploy()
	r.answers("SET color amber", "OK")
	backup := regexp.MustCompile(`backup (\w{26}) of`).FindStringSubmatch(r.sees(" of 20", "backup", "now"))[1]
	r.answers("SET color blue", "OK")

	t.Log("The members stay until all servers are upgraded.")
	r.Cluster.Bin = binDir
	for _, m := range r.Machines {
		must.NoError(t, r.RestartRunner(ctx, m))
	}
	r.sees("3 of 3 members", "up")
	r.upgradeServers()
	r.copyKeys("cache", "cache")
	r.answers("GET color", "blue")

	t.Log("They serve again after a conversion that fails.")
	r.docker("run", "--name=lacking", "--entrypoint=sh", string(dockerd.Redis), "-c", `rm "$(command -v redis-check-rdb)"`)
	r.docker("commit", `--change=ENTRYPOINT ["docker-entrypoint.sh"]`, "lacking", "lacking")
	change(t, r.Swarm, `version    = "7"`, `image = "lacking"`)
	r.underWrites("failed", func() { harness.Prints(t, r.Cluster.Command(ctx, "up"), 1, "the members of cache serve as before") })
	r.answers("GET color", "blue")

	change(t, r.Swarm, `image = "lacking"`, `version    = "7"`)
	r.underWrites("converted", func() { r.sees("its keys are in volume database-cache", "up") })
	r.answers("SET color red GET", "blue")

	t.Log("A version from before finds the new Redis, and nothing is copied twice.")
	r.sees("", "rollback", "-app=client")
	r.answers("GET color", "red")
	r.sees("database destroy cache-old", "up")
	r.answers("GET color", "red")

	t.Log("The backup of the members comes back as a copy, and with its site.")
	r.sees("", "restore", "-auto-approve", "-as=copy", backup, "cache")
	r.copyKeys("copy", "cache")
	r.answers("SET color gray GET", "amber")
	for _, name := range []string{"copy", "cache-old"} {
		r.sees("", "database", "destroy", name, "-confirm="+name, "-no-backup")
	}
	r.sees("", "restore", "-auto-approve", backup)
	r.answers("GET color", "amber")
	r.sees("its keys are in volume database-cache", "up")
	r.answers("GET color", "amber")
}

type redisTest struct {
	t   *testing.T
	ctx context.Context
	*machines.Swarm
}

// deploy gives the cluster its runners and a bucket, and creates the database and an app.
func (r *redisTest) deploy() {
	r.t.Helper()
	r.OwnState = true
	must.NoError(r.t, r.Load(r.ctx, dockerd.Redis))
	must.NoError(r.t, r.Load(r.ctx, dockerd.Restic))
	startRunners(r.t, r.ctx, r.Swarm)
	must.NoError(r.t, harness.WriteRedisProject(r.Cluster, 1, ""))

	store := s3.Start(r.t, "10.78.0.254:0") // where the machines reach the test
	ca := filepath.Join(r.t.TempDir(), "ca.pem")
	must.NoError(r.t, os.WriteFile(ca, []byte(store.CA), 0o600))
	setup := r.Cluster.Command(r.ctx, "backup", "setup", "s3://"+s3.Bucket+"/cluster", "-endpoint="+store.Endpoint,
		"-store-ca="+ca, "-recovery-file="+ca+".recovery")
	setup.Env = append(setup.Env, "AWS_ACCESS_KEY_ID="+s3.AccessKeyID, "AWS_SECRET_ACCESS_KEY="+s3.SecretAccessKey)
	harness.Prints(r.t, setup, 0, "backups go to")

	r.sees("3 of 3 members", "up")
}

func (r *redisTest) upgradeServers() {
	r.t.Helper()
	for _, node := range r.Cluster.Nodes {
		r.sees("", "operator", "upgrade", "drain", node.Name)
		node.Bin = binDir
		must.NoError(r.t, node.Restart(r.ctx))
	}
	r.sees("is finalized", "operator", "upgrade", "finalize", "-auto-approve")
	within(r.t, r.ctx, 3*time.Minute, func() error {
		out, err := r.Cluster.Run(r.ctx, "database", "status", "cache")
		if err == nil && !strings.Contains(out, "3 of 3 members") {
			err = fmt.Errorf("not all members serve: %s", out)
		}
		return err
	})
}

func (r *redisTest) sees(want string, args ...string) string {
	r.t.Helper()
	return sees(r.t, r.ctx, r.Swarm, want, args...)
}

// copyKeys replaces the keys of a database by those of another one.
func (r *redisTest) copyKeys(from, to string) {
	r.t.Helper()
	dump, err := r.Cluster.Command(r.ctx, "database", "export", from).Output()
	must.NoError(r.t, err)

	load := r.Cluster.Command(r.ctx, "database", "import", "-replace", to)
	load.Stdin = bytes.NewReader(dump)
	harness.Prints(r.t, load, 0, "Imported into "+to)
}

// docker runs a command in the engine that "waypoint up" uses.
func (r *redisTest) docker(args ...string) {
	r.t.Helper()
	_, err := r.User.Docker(r.ctx, args...)
	must.NoError(r.t, err)
}

// ask waits until a command that the app sends to its REDIS_URL has an answer, and returns that.
func (r *redisTest) ask(command string) (answer string) {
	r.t.Helper()
	within(r.t, r.ctx, 2*time.Minute, func() (err error) {
		script := `timeout 10 redis-cli -e --no-auth-warning -u "$REDIS_URL" ` + command
		answer, err = r.Cluster.Run(r.ctx, "exec", "-app=client", "--", "sh", "-c", script)
		return err
	})
	return strings.TrimSpace(answer)
}

func (r *redisTest) answers(command, want string) {
	r.t.Helper()
	if got := r.ask(command); got != want {
		r.t.Fatalf("%s: got %q, want %q", command, got, want)
	}
}

// underWrites does something while the app writes, and looks for all that was confirmed.
func (r *redisTest) underWrites(name string, do func()) {
	r.t.Helper()
	w := r.startWriter(name)
	defer w.stop()
	within(r.t, r.ctx, time.Minute, w.more(20))
	do()
	w.stop()

	all := strings.Fields(r.ask("SMEMBERS writes"))
	lost := slices.DeleteFunc(slices.Clone(w.confirmed), func(value string) bool { return slices.Contains(all, value) })
	r.t.Logf("%s: %d writes were confirmed", name, len(w.confirmed))
	if len(lost) > 0 {
		r.t.Errorf("%s: these confirmed writes are lost: %v", name, lost)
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
}

// startWriter runs writeScript in an instance of the app.
func (r *redisTest) startWriter(prefix string) *writer {
	r.t.Helper()
	url, err := r.Cluster.Run(r.ctx, "exec", "-app=client", "--", "printenv", "REDIS_URL")
	must.NoError(r.t, err)
	var cmd *exec.Cmd
	for _, m := range r.Machines {
		if list, _ := m.Docker(r.ctx, "ps", "--quiet", "--filter=label=waypoint.app=client"); list != "" {
			cmd = exec.CommandContext(r.ctx, "docker", "exec", "--interactive", strings.Fields(list)[0], "bash", "-c", writeScript, "bash", strings.TrimSpace(url), prefix)
			m.Enter(cmd)
			break
		}
	}
	if cmd == nil {
		r.t.Fatal("the app runs on no machine")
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
		for lines := bufio.NewScanner(output); lines.Scan(); {
			w.mu.Lock()
			w.confirmed = append(w.confirmed, lines.Text())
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

package machines

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// CutOneWay drops all packets from one machine and its containers to another, silently, until that is healed or switched
// off. Datagrams still pass the other way, but TCP works in neither direction.
func CutOneWay(ctx context.Context, from, to *Machine) error {
	return to.drop(ctx, "cut off "+from.Name, "-i", "eth0", "-s", from.addr)
}

// CutContainers drops the packets from other machines to a machine's containers. The machine stays in the swarm.
func CutContainers(ctx context.Context, m *Machine) error {
	return m.drop(ctx, "cut off the containers", "-p", "udp", "--dport", "4789")
}

// drop drops the arriving packets that match these options of iptables, until Heal.
func (m *Machine) drop(ctx context.Context, purpose string, match ...string) error {
	// The table "raw" comes before the engine's rules, and before the translation of addresses.
	const script = `if iptables --wait -t raw -N cuts 2>/dev/null; then iptables --wait -t raw -I PREROUTING -j cuts; fi
		iptables --wait -t raw -A cuts "$@" -j DROP`
	return m.shell(ctx, purpose, script, match...)
}

// Cut drops all packets between a machine and some others, in both directions. The test itself still reaches all.
func Cut(ctx context.Context, m *Machine, others ...*Machine) error {
	var failed []error
	for _, other := range others {
		failed = append(failed, CutOneWay(ctx, m, other), CutOneWay(ctx, other, m))
	}
	return errors.Join(failed...)
}

// Heal lets all packets reach these machines again.
func Heal(ctx context.Context, all ...*Machine) error {
	var failed []error
	for _, m := range all {
		if m.Running() {
			failed = append(failed, m.shell(ctx, "heal cuts", `iptables --wait -t raw -N cuts 2>/dev/null || iptables --wait -t raw -F cuts`))
		}
	}
	return errors.Join(failed...)
}

// Freeze stops all processes of the machine and of its containers for a time, as if it were too busy to run them. Its
// kernel still answers.
func (m *Machine) Freeze(ctx context.Context, d time.Duration) error {
	// The machine has its own PID namespace, and its /proc lists only that.
	const script = `[[ $(readlink /proc/1/ns/pid) != "$2" ]] || { echo "this is not a machine"; exit 1; }
		others=()
		for p in /proc/[0-9]*; do
			[[ $p == /proc/$$ ]] || others+=("${p#/proc/}")
		done
		trap 'kill -s CONT "${others[@]}" || true' EXIT
		kill -s STOP "${others[@]}" || true # some may have ended
		sleep "$1"`
	outside, err := os.Readlink("/proc/self/ns/pid")
	if err != nil {
		return fmt.Errorf("freeze %s: %w", m.Name, err)
	}
	// The nsenter of Enter stops with its command, but does not continue with it.
	const resume = `for p in /proc/[0-9]*; do
			if [[ $p/ns/net -ef /proc/$1/ns/net ]] && read -r name <"$p/comm" && [[ $name == nsenter ]]; then
				kill -s CONT "${p#/proc/}" || true
			fi
		done`
	if err := m.shell(ctx, "freeze", script, fmt.Sprint(d.Seconds()), outside); err != nil {
		return err
	}
	return m.outside(ctx, "end the freeze", resume, strconv.Itoa(m.cmd.Process.Pid))
}

// Container is a container on a machine.
type Container struct {
	Machine *Machine
	ID      string
}

// Container returns the running container that matches all filters of "docker ps", such as "label=waypoint.app=web".
// It is an error if there is none, or more than one.
func (m *Machine) Container(ctx context.Context, filters ...string) (Container, error) {
	args := []string{"ps", "--quiet"}
	for _, filter := range filters {
		args = append(args, "--filter="+filter)
	}
	list, err := m.Docker(ctx, args...)
	if n := len(strings.Fields(list)); err == nil && n != 1 {
		err = fmt.Errorf("%s has %d containers with %q, want 1", m.Name, n, filters)
	}
	return Container{m, list}, err
}

// Kill ends the container as a crash does: unlike with "docker kill", the engine does not know that somebody wanted it.
func (c Container) Kill(ctx context.Context) error { return c.signal(ctx, "KILL", "") }

// Pause stops the container's processes of one program, such as "patroni", with SIGSTOP. Their children run on.
// It is an error if there is none.
func (c Container) Pause(ctx context.Context, program string) error {
	return c.signal(ctx, "STOP", program)
}

// Resume continues what Pause has stopped.
func (c Container) Resume(ctx context.Context, program string) error {
	return c.signal(ctx, "CONT", program)
}

// signal signals a program, or without one the first process. It does so from the machine, because the first process
// ignores what comes from within its container.
func (c Container) signal(ctx context.Context, signal, program string) error {
	const script = `first=$(docker inspect --format='{{.State.Pid}}' "$1") found=()
		((first > 0)) || { echo "it does not run"; exit 1; }
		[[ -n $3 ]] || { kill -s "$2" "$first"; exit; }
		for p in /proc/[0-9]*; do
			if [[ $p/ns/pid -ef /proc/$first/ns/pid ]] && read -r name <"$p/comm" && [[ $name == "${3:0:15}" ]]; then
				found+=("${p#/proc/}")
			fi
		done
		((${#found[@]} > 0)) || { echo "it has no process $3"; exit 1; }
		kill -s "$2" "${found[@]}"`
	return c.Machine.shell(ctx, "send SIG"+signal+" to container "+c.ID, script, c.ID, signal, program)
}

// LimitVolumes shrinks the file system of the machine's Docker volumes, so that so many bytes are free; with 0 it is full.
// The limit lasts until FreeVolumes or Replace. Images, containers and the server's data are elsewhere.
func (m *Machine) LimitVolumes(ctx context.Context, free int64) error {
	// A size below what is used is refused, and that may grow meanwhile. The size 0 would mean no limit.
	const script = `for _ in {1..20}; do
			size=$(($(stat --file-system --format='(%b - %f) * %S' "$1") + $2))
			mount -o "remount,size=$((size > 0 ? size : 1))" "$1" && exit
		done
		exit 1`
	return m.outside(ctx, "limit the volumes", script, m.volumes(), strconv.FormatInt(free, 10))
}

// FreeVolumes takes back LimitVolumes.
func (m *Machine) FreeVolumes(ctx context.Context) error {
	return m.outside(ctx, "free the volumes", `mount -o remount,size=50% "$1"`, m.volumes())
}

func (m *Machine) volumes() string { return filepath.Join(m.dir, "data", "volumes") }

// newDisk gives a machine that is off an empty disk. It is mounted outside of the machine, so that it outlasts Kill.
func (m *Machine) newDisk() error {
	// The engine makes its directory a mount point unless it is one, which would hide the mount below.
	const script = `! mountpoint --quiet "$1/data" || umount --recursive "$1/data"
		rm -rf "$1"
		mkdir -p "$2"
		mount --bind "$1/data" "$1/data"
		mount -t tmpfs -o mode=0701 volumes "$2"`
	return m.run(exec.Command("bash", bashArgs(script, m.dir, m.volumes())...), "make a disk")
}

// shell runs a script in the machine.
func (m *Machine) shell(ctx context.Context, what, script string, args ...string) error {
	cmd := exec.CommandContext(ctx, "bash", bashArgs(script, args...)...)
	m.Enter(cmd)
	return m.run(cmd, what)
}

// outside runs a script beside the test, whether the machine is on or not.
func (m *Machine) outside(ctx context.Context, what, script string, args ...string) error {
	return m.run(exec.CommandContext(ctx, "bash", bashArgs(script, args...)...), what)
}

func (m *Machine) run(cmd *exec.Cmd, what string) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %s: %w: %s", m.Name, what, err, out)
	}
	return nil
}

func bashArgs(script string, args ...string) []string {
	return append([]string{"-euc", script, "bash"}, args...)
}

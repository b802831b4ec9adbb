package machine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"waypoint/machine/admin/lifecycle"
	"waypoint/machine/admin/setup"
)

// recoverSwarmScript takes the address of the engine, in case it does not know that. It prints "worker" if the engine
// cannot save the swarm. A manager is told by its copy of the swarm's log, because it does not call itself one after a
// restart without a quorum. The swarm needs the address, because a machine with a private network has several.
const recoverSwarmScript = `
info() { timeout 60 docker info --format "{{.$1}}"; }
root=$(info DockerRootDir)
if [ ! -d "$root/swarm/raft/wal-v3-encrypted" ]; then
	echo worker
	exit
fi
if timeout 20 docker node ls >/dev/null 2>&1; then exit; fi
addr=$(info Swarm.NodeAddr)
addr=${addr:-$1}
listen=0.0.0.0
case $addr in *:*) listen='[::]' ;; esac
docker swarm init --force-new-cluster --advertise-addr "$addr" --listen-addr "$listen:2377" >/dev/null`

// restartRunner makes the runner look at its engine at once. A runner that has found its swarm broken waits for up to
// an hour before it tries again.
const restartRunner = `
systemctl daemon-reload
timeout 120 systemctl restart waypoint-runner`

// recoverSwarm returns when a runner on one of the remaining machines manages a swarm.
func (r *recovery) recoverSwarm(ctx context.Context, c *lifecycle.Cluster, lost []string) error {
	remaining := r.request.Remaining
	hosts := map[string]*setup.Host{remaining: r.host}
	maps.Copy(hosts, r.workers)
	hasManager := false
	for _, name := range slices.Concat([]string{remaining}, r.request.Reachable) {
		m := c.Machine(name).GetMachine()
		r.progress(name, "recovering the swarm")
		role, err := hosts[name].Conn.Run(ctx, recoverSwarmScript, cmp.Or(m.GetMeshAddr(), m.GetAddr()))
		hasManager = role != "worker"
		if err == nil && hasManager {
			_, err = hosts[name].Conn.Run(ctx, restartRunner)
		}
		if err != nil {
			return fmt.Errorf("%s: recover the swarm: %w", name, err)
		}
		if hasManager {
			break
		}
	}
	if !hasManager {
		if err := r.makeNewSwarm(ctx, hosts); err != nil {
			return err
		}
	}
	if _, err := r.awaitManager(ctx, lost...); err != nil {
		return err
	}
	const script = `
[ -f "$1" ] || exit 0
echo new
rm -f "$2"` + restartRunner
	answer, err := r.host.Conn.Run(ctx, script, newSwarmFile, setup.NewSwarmSetting)
	if err != nil {
		return fmt.Errorf("%s: restart the runner: %w", remaining, err)
	}
	r.newSwarm = answer == "new"
	return nil
}

// makeNewSwarm gives up the old swarm, all of whose managers are lost.
func (r *recovery) makeNewSwarm(ctx context.Context, hosts map[string]*setup.Host) error {
	remaining := r.request.Remaining
	r.progress(remaining, "no manager is left: making a new swarm")
	for name, h := range hosts {
		if _, err := h.Conn.Run(ctx, setup.LeaveSwarmScript); err != nil {
			return fmt.Errorf("%s: leave the old swarm: %w", name, err)
		}
	}
	const script = `
: >"$1"
mkdir -p "${2%/*}"
printf '[Service]\nEnvironment=WAYPOINT_SWARM_NEW=true\n' >"$2"` + restartRunner
	if _, err := r.host.Conn.Run(ctx, script, newSwarmFile, setup.NewSwarmSetting); err != nil {
		return fmt.Errorf("%s: let the runner make a swarm: %w", remaining, err)
	}
	return nil
}

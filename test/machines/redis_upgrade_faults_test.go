//go:build faults

package machines_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/test/machines"
	"waypoint/test/must"
)

// TestRedisIsUpgradedServersFirst follows docs/operations/by-hand.md. Until the first "up" of this build, the members
// have the image of the old release, which lacks the supervisor.
func TestRedisIsUpgradedServersFirst(t *testing.T) {
	r := startRedisOfOldRelease(t)
	r.measure("servers upgraded", 0, func(int) { r.upgradeServers() }, func(int) {})
	r.sees("3 of 3 members", "up") // by the old command line
	r.killPrimary("restarted with the old image")
	r.measure("switchover with the old image", 0, func(int) { r.sees("is the primary of cache", "database", "switchover") }, func(int) {})
	r.expectSupervisors(0)

	r.upgradeRunners()
	r.sees("Backed up cache", "database", "backup")
	want := strings.TrimSpace(r.sees("", "database", "connect", "--", "SCARD", "writes"))
	r.sees("add waypoint-member to the image", "database", "restore", "-as=copy")
	r.sees(want, "database", "connect", "copy", "--", "SCARD", "writes")
	r.expectSupervisors(3)
	r.sees("", "database", "destroy", "copy", "-confirm=copy")
	r.expectSupervisors(0)

	r.measure("the first up", 0, func(int) { r.sees("add waypoint-member to the image", "up") }, func(int) {})
	r.expectSupervisors(3)
	if out := r.sees("3 of 3 members", "up"); strings.Contains(out, "start cache-") || strings.Contains(out, "waypoint-member") {
		t.Error(`the second "up" has changed the database again`)
	}
	r.killPrimary("supervised")
}

// TestRedisIsUpgradedRunnersFirst gives the members an image with the supervisor while the servers still send the old
// scripts.
func TestRedisIsUpgradedRunnersFirst(t *testing.T) {
	r := startRedisOfOldRelease(t)
	r.upgradeRunners()
	r.measure("up with old servers", 0, func(int) { r.sees("add waypoint-member to the image", "up") }, func(int) {})
	r.expectSupervisors(0)

	r.upgradeServers()
	// The supervisor's switchover now runs beside scripts that were started under the old release.
	r.measure("switchover", 0, func(int) { r.sees("is the primary of cache", "database", "switchover") }, func(int) {})
	r.measure("up with new servers", 0, func(int) { r.sees("start cache-", "up") }, func(int) {})
	r.expectSupervisors(3)
}

func startRedisOfOldRelease(t *testing.T) *redisTest {
	ctx, cancel := context.WithTimeout(t.Context(), 25*time.Minute)
	t.Cleanup(cancel)
	s := startServersOf(t, ctx, buildRelease(t, ctx, oldRelease))
	s.OwnState = true
	startRunners(t, ctx, s)
	r := &redisTest{t, ctx, s}
	r.deploy()
	return r
}

func (r *redisTest) upgradeServers() {
	r.t.Helper()
	for _, programs := range upgradePath(r.t, r.ctx) {
		for _, node := range r.Cluster.Nodes {
			r.sees("", "operator", "upgrade", "drain", node.Name)
			node.Bin = programs
			must.NoError(r.t, node.Restart(r.ctx))
		}
	}
	r.primary()
}

// upgradeRunners upgrades the command line too, since "up" runs its job there.
func (r *redisTest) upgradeRunners() {
	r.t.Helper()
	r.Cluster.Bin = binDir
	for _, m := range r.Machines {
		must.NoError(r.t, r.RestartRunner(r.ctx, m))
	}
	// Without its block, "up" leaves the app alone, in whose instances the writers run.
	path := filepath.Join(r.Cluster.WorkDir, "waypoint.hcl")
	project, err := os.ReadFile(path)
	must.NoError(r.t, err)
	withoutApp, _, _ := strings.Cut(string(project), `app "client"`)
	must.NoError(r.t, os.WriteFile(path, []byte(withoutApp), 0o600))
}

func (r *redisTest) killPrimary(name string) {
	r.t.Helper()
	r.measure(name, oneSecond, func(primary int) { must.NoError(r.t, r.member(primary).Kill(r.ctx)) }, func(int) {})
}

func (r *redisTest) expectSupervisors(want int) {
	r.t.Helper()
	expectSupervisors(r.t, r.ctx, r.Swarm, want)
}

// expectSupervisors waits until so many members of databases run the program waypoint-member.
func expectSupervisors(t *testing.T, ctx context.Context, s *machines.Swarm, want int) {
	t.Helper()
	within(t, ctx, time.Minute, func() error {
		got := 0
		for _, m := range s.Machines {
			members, err := m.Docker(ctx, "ps", "--quiet", "--filter=label=waypoint.database", "--filter=volume=/waypoint/data")
			if err != nil {
				return err
			}
			for id := range strings.FieldsSeq(members) {
				programs, err := m.Docker(ctx, "exec", id, "sh", "-c", "cat /proc/[0-9]*/comm 2>/dev/null; true")
				if err != nil {
					return err
				}
				got += strings.Count(programs, "waypoint-member")
			}
		}
		if got != want {
			return fmt.Errorf("%d members run the supervisor, want %d", got, want)
		}
		return nil
	})
}

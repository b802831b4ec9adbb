//go:build faults

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	dbconfig "waypoint/database"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// TestRedisMembersOfBothKindsWorkTogether has the members that a database has while it is upgraded.
func TestRedisMembersOfBothKindsWorkTogether(t *testing.T) {
	for _, firstIsSupervised := range []bool{false, true} {
		t.Run(fmt.Sprint("the first primary has the supervisor: ", firstIsSupervised), func(t *testing.T) {
			g := newRedisGroup(t)
			first, others := g.buildImage(firstIsSupervised), g.buildImage(!firstIsSupervised)
			g.start(first, others, others)
			g.failsOver()

			old, _ := g.awaitRoles(g.names...)
			dockerd.Docker(t, append([]string{"exec", old}, dbconfig.Command(dbconfig.ActionSwitchover)...)...)
			g.write("blue", 2)
			if primary, _ := g.awaitRoles(g.names...); primary == old {
				t.Errorf("%s is still the primary", old)
			}
		})
	}
}

// TestTheRedisReplicaWithTheNewestDataTakesOver switches all members off, and only the replicas on again. The one with
// older data has the higher offset, because the primary has restarted since, and its machine's clock is ahead.
func TestTheRedisReplicaWithTheNewestDataTakesOver(t *testing.T) {
	g := newRedisGroup(t)
	image := g.buildImage(true)
	g.start(image, image, image)
	primary, replicas := g.awaitRoles(g.names...)
	stale, current := replicas[0], replicas[1]
	g.awaitAnswer(g.proxy, "SET ballast "+strings.Repeat("x", 1<<20), "OK")
	g.write("green", 2)
	g.awaitOffset(stale, 1<<20)
	dockerd.Docker(t, "kill", primary, stale, current)

	dockerd.Docker(t, "start", primary, current)
	g.awaitRoles(primary, current)
	g.write("red", 1)
	dockerd.Docker(t, "kill", primary, current)

	dockerd.Docker(t, "start", stale, current)
	dockerd.Docker(t, "exec", stale, "touch", "--date=tomorrow", dbconfig.DataDir+"/state/synced")
	if next, _ := g.awaitRoles(stale, current); next != current {
		t.Errorf("%s has taken over with old data", next)
	}
	g.awaitAnswer(g.proxy, "GET color", "red")
}

// awaitOffset waits until a member has recorded a position with at least this offset.
func (g *redisGroup) awaitOffset(member string, want int) {
	g.Helper()
	g.await(func() error {
		var epoch, run, offset int
		text := dockerd.Docker(g, "exec", member, "cat", dbconfig.DataDir+"/state/synced")
		if _, err := fmt.Sscanf(text, "%d %d %d", &epoch, &run, &offset); err != nil || offset < want {
			return fmt.Errorf("%s has recorded %q", member, text)
		}
		return nil
	})
}

// TestARedisMemberEndsWithItsSupervisor stops and kills the supervisor of a primary, whose Redis is healthy.
func TestARedisMemberEndsWithItsSupervisor(t *testing.T) {
	g := newRedisGroup(t)
	image := g.buildImage(true)
	g.start(image, image, image)
	for _, signal := range []string{"STOP", "KILL"} {
		primary, _ := g.awaitRoles(g.names...)
		g.write(signal, 2)
		dockerd.Docker(t, "exec", primary, "bash", "-c",
			"kill -"+signal+` $(grep -ls '^waypoint-member$' /proc/[0-9]*/comm | cut -d/ -f3)`)
		g.await(func() error {
			if dockerd.Docker(t, "inspect", "--format={{.State.Running}}", primary) == "true" {
				return fmt.Errorf("%s runs on after SIG%s", primary, signal)
			}
			return nil
		})
		g.awaitAnswer(g.proxy, "GET color", signal)
		dockerd.Docker(t, "start", primary)
	}
}

func TestRedisIsLeftToTheScriptsUntilAllServersAreUpgraded(t *testing.T) {
	g := newRedisGroup(t)
	g.lockName = ""
	image := g.buildImage(true)
	g.start(image, image, image)
	g.awaitRoles(g.names...)
	g.expectSupervised(false)
}

func TestADamagedSupervisorGetsIntoNoImageOfRedis(t *testing.T) {
	g := newRedisGroup(t)
	whole, err := os.ReadFile(filepath.Join(binDir, "waypoint-member"))
	must.NoError(t, err)
	damaged := filepath.Join(t.TempDir(), "waypoint-member")
	must.NoError(t, os.WriteFile(damaged, whole[:len(whole)/3], 0o700))
	old := g.buildImage(false)
	before := dockerd.Docker(t, "images", "--format={{.Tag}}", "--filter=dangling=false")

	_, errAdd := g.owner().AddSupervisor(t.Context(), old, memberPrograms(damaged))
	_, _, errBuild := g.owner().Build(t.Context(), redisRecipe(damaged))
	for _, err := range []error{errAdd, errBuild} {
		if err == nil || !strings.Contains(err.Error(), "waypoint-member does not run") {
			t.Errorf("got %v", err)
		}
	}
	if after := dockerd.Docker(t, "images", "--format={{.Tag}}", "--filter=dangling=false"); after != before {
		t.Errorf("the engine had the images\n%s\nand has\n%s", before, after)
	}
}

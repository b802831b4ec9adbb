package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/databasepb"
	dbconfig "waypoint/database"
	"waypoint/database/lock"
	"waypoint/database/redis"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/runner/databases/containers"
	"waypoint/runner/plugin"
	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// TestAReplicaOfRedisTakesOver kills the primary of three members, and lets it return. TestRedisFailsOver in
// test/machines does more of that in a swarm, which takes too long for "make ci".
func TestAReplicaOfRedisTakesOver(t *testing.T) {
	g := newRedisGroup(t)
	image := g.buildImage(true)
	g.start(image, image, image)
	g.failsOver()
	g.expectSupervised(true)
}

// redisGroup is a Redis database of three members and a proxy in one engine. It has no servers, which failover does not
// need, so the test writes the files that the servers would send.
type redisGroup struct {
	*testing.T
	db    *databasepb.Database
	names []string // of the containers of members 1 to 3
	// lockName is empty if the servers are being upgraded.
	lockName string
	proxy    string // the name of its container, and of the network
}

const redisPassword = "password"

func newRedisGroup(t *testing.T) *redisGroup {
	dockerd.NeedImage(t, dockerd.Redis)
	id := ids.New()
	g := &redisGroup{T: t, proxy: "redis-" + strings.ToLower(id), lockName: lock.ServerName}
	placement := &databasepb.Placement{}
	for number := 1; number <= 3; number++ {
		g.names = append(g.names, fmt.Sprint(g.proxy, "-", number))
		placement.Members = append(placement.Members, &databasepb.Member{})
	}
	g.db = &databasepb.Database{Id: id, State: databasepb.State_STATE_CREATING, Spec: &databasepb.Spec{Placement: placement}}
	dockerd.Docker(t, "network", "create", g.proxy)
	t.Cleanup(func() { dockerd.Docker(t, "network", "rm", g.proxy) })
	return g
}

// memberPrograms finds the entrypoint of this build, and the supervisor at a path.
func memberPrograms(supervisor string) containers.Programs {
	return containers.Programs{
		Entrypoint: func(_, _ string) (string, error) { return filepath.Join(binDir, "waypoint-entrypoint"), nil },
		Supervisor: func(_, _ string) (string, error) { return supervisor, nil },
	}
}

func redisRecipe(supervisor string) *containers.Recipe {
	traits := redis.Engine{}.Traits()
	return &containers.Recipe{
		Base:     string(dockerd.Redis),
		Packages: traits.Packages,
		User:     traits.User,
		Format:   traits.Format,
		Programs: memberPrograms(supervisor),
		Dirs:     []string{dbconfig.ConfigDir, dbconfig.DataDir, dbconfig.BackupsDir},
	}
}

func (g *redisGroup) owner() *containers.Database {
	return &containers.Database{App: plugin.App{Project: "group", Name: "cache"}, ID: g.db.GetId(), Output: io.Discard}
}

// buildImage makes an image as a runner does that has the supervisor, or lacks it.
func (g *redisGroup) buildImage(supervised bool) string {
	g.Helper()
	supervisor := filepath.Join(binDir, "waypoint-member")
	if !supervised {
		supervisor += "-missing"
	}
	image, _, err := g.owner().Build(g.Context(), redisRecipe(supervisor))
	must.NoError(g, err)
	g.Cleanup(func() { dockerd.Docker(g, "rmi", image) })
	return image
}

// start starts the members, each with its image, and the proxy.
func (g *redisGroup) start(images ...string) {
	g.Helper()
	secrets := &databasepb.Secrets{Password: redisPassword, AdminPassword: redisPassword, ReplicationPassword: "another"}
	files := redis.Engine{}.Files(g.db, secrets, dbconfig.Lock{ServerName: g.lockName})
	for i, name := range g.names {
		args := []string{"--env=MEMBER=" + name, "--env=MEMBER_HOSTS=" + strings.Join(g.names, " "), images[i]}
		g.run(name, files, append(args, dbconfig.Command(dbconfig.ActionStart)...))
	}
	proxyFiles := map[string]string{"proxy.cfg": dbconfig.ProxyConfig(redis.Engine{}, g.db, g.names)}
	g.run(g.proxy, proxyFiles, []string{"--user=root", images[0], "haproxy", "-db", "-f", dbconfig.ConfigDir + "/proxy.cfg"})
}

// run starts a container with files in its directory for configuration. It keeps its data when it is started again.
func (g *redisGroup) run(name string, files map[string]string, args []string) {
	g.Helper()
	dir := g.TempDir()
	for file, text := range files {
		must.NoError(g, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o644))
		must.NoError(g, os.Chmod(filepath.Join(dir, file), 0o644)) // whatever the umask is
	}
	must.NoError(g, os.Chmod(dir, 0o777|os.ModeSticky))
	dockerd.Docker(g, append([]string{"create", "--name=" + name, "--network=" + g.proxy}, args...)...)
	g.Cleanup(func() {
		if g.Failed() {
			log, _ := exec.Command("docker", "logs", "--timestamps", "--tail=60", name).CombinedOutput()
			g.Logf("the last lines of %s:\n%s", name, log)
		}
		dockerd.Docker(g, "rm", "--force", "--volumes", name)
	})
	dockerd.Docker(g, "cp", dir+"/.", name+":"+dbconfig.ConfigDir)
	dockerd.Docker(g, "start", name)
}

// ask sends commands, one in each line, through one connection to the port of Redis in a container.
func (g *redisGroup) ask(container, commands string) string {
	ctx, cancel := context.WithTimeout(g.Context(), wait.Scaled(45*time.Second))
	defer cancel()
	cmd := exec.CommandContext(ctx, "docker", "exec", "--interactive", "--env=REDISCLI_AUTH="+redisPassword, container, "redis-cli")
	cmd.Stdin = strings.NewReader(commands + "\n")
	answer, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Sprint(err, ": ", string(answer))
	}
	return strings.TrimSpace(string(answer))
}

func (g *redisGroup) await(check func() error) {
	g.Helper()
	must.NoError(g, harness.Until(g.Context(), 3*time.Minute, check))
}

// awaitAnswer repeats commands until their answer is the expected one.
func (g *redisGroup) awaitAnswer(container, commands, want string) {
	g.Helper()
	g.await(func() error {
		if got := g.ask(container, commands); got != want {
			return fmt.Errorf("%s answers %q with %q, want %q", container, commands, got, want)
		}
		return nil
	})
}

// awaitRoles waits until one of these members is the primary, and each of the others follows it and could take over.
func (g *redisGroup) awaitRoles(members ...string) (primary string, replicas []string) {
	g.Helper()
	g.await(func() error {
		primary, replicas = "", nil
		for _, name := range members {
			info := g.ask(name, "INFO replication")
			switch {
			case strings.Contains(info, "role:master") && primary == "":
				primary = name
			case strings.Contains(info, "master_link_status:up") && strings.Contains(info, "slave_priority:100"):
				replicas = append(replicas, name)
			default:
				return fmt.Errorf("%s says:\n%s", name, info)
			}
		}
		if primary == "" {
			return errors.New("no member is the primary")
		}
		return nil
	})
	return primary, replicas
}

// expectSupervised checks whether the members run the supervisor, or else the scripts.
func (g *redisGroup) expectSupervised(want bool) {
	g.Helper()
	for _, name := range g.names {
		programs := dockerd.Docker(g, "exec", name, "sh", "-c", "cat /proc/[0-9]*/comm 2>/dev/null; true")
		if strings.Contains(programs, "waypoint-member") != want {
			g.Errorf("%s runs these programs:\n%s", name, programs)
		}
	}
}

// write sets the key "color" through the proxy, and waits until so many replicas have it.
func (g *redisGroup) write(color string, replicas int) {
	g.Helper()
	g.awaitAnswer(g.proxy, fmt.Sprintf("SET color %s\nWAIT %d 2000", color, replicas), fmt.Sprint("OK\n", replicas))
}

// failsOver checks that a replica takes over with all data, and that the old primary returns as a replica.
func (g *redisGroup) failsOver() {
	g.Helper()
	g.awaitRoles(g.names...)
	g.write("green", 2)
	old, replicas := g.awaitRoles(g.names...)
	dockerd.Docker(g, "kill", old)

	g.awaitAnswer(g.proxy, "GET color", "green")
	g.write("red", 1)
	dockerd.Docker(g, "start", old)
	if primary, _ := g.awaitRoles(g.names...); !slices.Contains(replicas, primary) {
		g.Errorf("%s has taken its role back", old)
	}
	g.awaitAnswer(old, "GET color", "red")
}

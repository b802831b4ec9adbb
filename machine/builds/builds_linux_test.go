package builds

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/internal/buildstep"
	"waypoint/internal/wait"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestMain(m *testing.M) { os.Exit(dockerd.Main(m.Run)) }

// startStep starts a build whose step runs a script once it has the file /go, and waits until the step is limited.
func startStep(t *testing.T, script string) (l *Limiter, pid int, finish func() string) {
	if _, err := dockerd.Dir(); err != nil {
		t.Skip(err)
	}
	dockerd.Need(t)
	dataDir := dockerd.Docker(t, "info", "--format={{.DockerRootDir}}")
	l = &Limiter{
		Cgroups:     t.TempDir(),
		ReasonFile:  filepath.Join(t.TempDir(), "reason"),
		DataDir:     func() string { return dataDir },
		SpareMemory: func() int64 { return 80 << 20 },
		Logger:      hclog.NewNullLogger(),
	}
	var output wait.Buffer
	build := exec.CommandContext(t.Context(), "docker", "build", "--no-cache", "--network=none", "--progress=plain", "-")
	build.Env = append(os.Environ(), "DOCKER_BUILDKIT=1")
	build.Stdin = strings.NewReader("FROM busybox\nRUN echo step $((6*7)); until [ -e /go ]; do sleep 1; done; " + script)
	build.Stderr = &output
	must.NoError(t, build.Start())
	wait.For(t, time.Minute, "the step runs", func() bool { return strings.Contains(output.String(), "step 42") })
	must.NoError(t, l.limitSteps())
	group := l.steps()[0].Cgroup("pids")
	pid = slices.Min(buildstep.Processes(group))
	if !buildstep.IsRanked(pid) || read(group, "pids.max") != "4096" {
		t.Error("the step is not ranked, or has no limit of processes")
	}
	return l, pid, func() string {
		_ = build.Wait() // The output has the result.
		return output.String()
	}
}

func TestAStepGetsOnlyTheSpareMemory(t *testing.T) {
	if strings.Contains(read("/proc", "swaps"), "\n") {
		t.Skip("with swap, the step is slowed instead of killed")
	}
	_, pid, finish := startStep(t, "for n in 20 200; do dd if=/dev/zero of=/dev/null bs=${n}M count=1 && echo got $n; done")
	must.NoError(t, os.WriteFile(fmt.Sprintf("/proc/%d/root/go", pid), nil, 0o600))
	if output := finish(); !strings.Contains(output, "got 20\n") || strings.Contains(output, "got 200") {
		t.Errorf("the build printed:\n%s", output)
	}
}

func TestKilledBuildsGetAReason(t *testing.T) {
	l, _, finish := startStep(t, "true")
	if !l.KillAll("the disk is full") {
		t.Fatal("no build was found")
	}
	if output := finish(); !strings.Contains(output, "exit code: 137") {
		t.Errorf("the build printed:\n%s", output)
	}
	if l.KillAll("of nothing") || read("", l.ReasonFile) != "the disk is full" {
		t.Errorf("the reason is %q", read("", l.ReasonFile))
	}
}

func TestOnlyRankedChildrenLeaveTheRunner(t *testing.T) {
	hook := exec.CommandContext(t.Context(), "sleep", "600")
	must.NoError(t, hook.Start())
	t.Cleanup(func() { _ = hook.Wait() })
	buildstep.Rank(hook.Process.Pid)
	l := &Limiter{Cgroups: t.TempDir()}
	for path, pids := range map[string]string{runnerPath: fmt.Sprintln(hook.Process.Pid, os.Getpid()), commandsPath: ""} {
		must.NoError(t, os.MkdirAll(l.Cgroups+path, 0o700))
		must.NoError(t, os.WriteFile(l.Cgroups+path+"/cgroup.procs", []byte(pids), 0o600))
	}
	must.NoError(t, l.moveCommands())
	if moved := buildstep.Processes(l.Cgroups + commandsPath); !slices.Equal(moved, []int{hook.Process.Pid}) {
		t.Errorf("%v were moved, and the hook is %d", moved, hook.Process.Pid)
	}
}

func TestLimitsFitTheMachineAndSpareSmallSteps(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 8))
	for range 1000 {
		used := make([]int64, 1+random.IntN(5))
		for i := range used {
			used[i] = random.Int64N(2 << 30)
		}
		spare := random.Int64N(3<<30) - 1<<30
		var growth int64
		for i, limit := range memoryLimits(used, spare) {
			growth += limit - used[i]
			if limit < used[i] && (spare >= 0 || used[i] < slices.Max(used)) {
				t.Fatalf("with %d to spare, step %d of %v is killed", spare, i, used)
			}
		}
		if growth > max(spare, -slices.Max(used))+int64(len(used))*minMemory {
			t.Fatalf("with %d to spare, %v may grow by %d", spare, used, growth)
		}
	}
}

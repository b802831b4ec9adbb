package pressure

import (
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/machinepb"
	"waypoint/internal/task"
	"waypoint/internal/wait"
	"waypoint/machine/docker"
	"waypoint/machine/incident"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestMain(m *testing.M) { os.Exit(dockerd.Main(m.Run)) }

// newMonitor returns a monitor for the test's engine. It allows 200 MiB for all containers, and 30 processes for each.
func newMonitor(t *testing.T) *Monitor {
	if _, err := dockerd.Dir(); err != nil {
		t.Skip("the test kills containers, so it needs an engine of its own")
	}
	dockerd.Need(t)
	proc := t.TempDir()
	must.NoError(t, os.MkdirAll(filepath.Join(proc, "sys/kernel"), 0o700))
	for name, text := range map[string]string{
		"meminfo":                "MemTotal:  1000000 kB\nMemAvailable:  900000 kB\n",
		"uptime":                 "100.00 50.00\n",
		"sys/kernel/pid_max":     "32768\n",
		"sys/kernel/threads-max": "200\n",
	} {
		must.NoError(t, os.WriteFile(filepath.Join(proc, name), []byte(text), 0o600))
	}
	return New(Config{
		Engine:    docker.Engine{Host: os.Getenv("DOCKER_HOST")},
		Proc:      proc,
		Limit:     func() uint64 { return 200 * mib },
		Incidents: incident.NewLog(hclog.NewNullLogger()),
		Logger:    hclog.NewNullLogger(),
	})
}

func startApp(t *testing.T, app, memory, script string) {
	dockerd.Docker(t, "run", "--detach", "--network=none", "--name="+app, "--memory="+memory, "--memory-swap="+memory,
		"--shm-size=100m", "--label=waypoint.project=shop", "--label=waypoint.app="+app,
		"busybox", "sh", "-c", script+"; exec sleep 600")
	t.Cleanup(func() { dockerd.Docker(t, "rm", "--force", app) })
}

func awaitIncident(t *testing.T, m *Monitor, app string, resource machinepb.Incident_Resource) (found *machinepb.Incident) {
	t.Helper()
	wait.For(t, time.Minute, "an incident of "+app, func() bool {
		for _, i := range m.cfg.Incidents.Recent(time.Now()) {
			if i.GetApp().GetApp() == app && i.GetResource() == resource {
				found = i
			}
		}
		return found != nil
	})
	return found
}

func TestOffendersAreStoppedAndALargerNeighborRunsOn(t *testing.T) {
	m := newMonitor(t)
	startApp(t, "neighbor", "128m", "true")
	dockerd.Docker(t, "exec", "neighbor", "dd", "if=/dev/zero", "of=/dev/shm/held", "bs=1M", "count=85")
	var buildKills atomic.Uint64
	m.cfg.BuildKills = buildKills.Load
	var running task.WaitGroup
	running.Go(func() { _ = m.Run(t.Context()) })
	t.Cleanup(running.Wait)
	wait.For(t, time.Minute, "a measurement", func() bool { return m.Usage() != nil })
	if usage := m.Usage(); usage.Largest < 80*mib || usage.Total > 100*mib {
		t.Errorf("the usage is %+v", usage)
	}

	buildKills.Add(1)
	startApp(t, "leak", "128m", "dd if=/dev/zero bs=70M count=1 | sleep 600")
	killed := awaitIncident(t, m, "leak", machinepb.Incident_RESOURCE_MEMORY)
	if code := dockerd.Docker(t, "wait", "leak"); code != "137" || killed.GetAction() != machinepb.Incident_ACTION_KILLED {
		t.Errorf("the leak has ended with %s: %v", code, killed)
	}

	startApp(t, "small", "16m", "until [ -e /go ]; do sleep 0.1; done; dd if=/dev/zero of=/dev/null bs=40M count=1")
	dockerd.Docker(t, "exec", "--detach", "small", "touch", "/go")
	killed = awaitIncident(t, m, "small", machinepb.Incident_RESOURCE_MEMORY)
	if killed.GetAction() != machinepb.Incident_ACTION_OOM_KILLED || killed.GetLimit() != 16*mib {
		t.Errorf("at its own limit: %v", killed)
	}

	startApp(t, "flood", "32m", `until grep -qsx 30 /sys/fs/cgroup/pids.max /sys/fs/cgroup/pids/pids.max; do sleep 0.1; done
		(for i in $(seq 50); do sleep 600 & done)`)
	if limited := awaitIncident(t, m, "flood", machinepb.Incident_RESOURCE_PROCESSES); limited.GetLimit() != 30 {
		t.Errorf("the flood: %v", limited)
	}
	if build := awaitIncident(t, m, "", machinepb.Incident_RESOURCE_MEMORY); !build.GetBuild() || build.GetCount() != 1 {
		t.Errorf("the build: %v", build)
	}
	dockerd.Docker(t, "exec", "neighbor", "true")
}

func TestOnlyAContainerThatFillsTheCoresForAMinuteIsRecorded(t *testing.T) {
	m := newMonitor(t)
	now := time.Now()
	m.measure(now, []container{{group: "/absent-busy", name: "busy"}, {group: "/absent-calm", name: "calm"}})
	m.checkCPU(now)
	cores := runtime.NumCPU()
	m.workloads["/absent-busy"].cpuTime -= 45 * time.Second * time.Duration(cores)
	m.workloads["/absent-calm"].cpuTime -= 15 * time.Second * time.Duration(cores)
	m.checkCPU(now.Add(time.Minute))
	m.checkCPU(now.Add(2 * time.Minute))
	got := m.cfg.Incidents.Recent(now)
	if len(got) != 1 || got[0].GetContainer() != "busy" || got[0].GetUsed() != uint64(750*cores) || got[0].GetCount() != 1 {
		t.Errorf("the incidents are %v", got)
	}
}

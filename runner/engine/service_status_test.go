package engine

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"waypoint/runner/plugin"
)

func TestStatusOfTasks(t *testing.T) {
	now := time.Now()
	task := func(state swarm.TaskState, code int, err string) swarm.Task {
		return swarm.Task{Status: swarm.TaskStatus{
			Timestamp: now.Add(-time.Minute), State: state, Err: err, ContainerStatus: &swarm.ContainerStatus{ExitCode: code},
		}}
	}
	crashed := task(swarm.TaskStateFailed, 3, "task: non-zero exit (3)")
	rejected := task(swarm.TaskStateRejected, 0, "No such image: sha256:ab")
	pending := task(swarm.TaskStatePending, 0, "no suitable node (scheduling constraints not satisfied on 3 nodes)")
	running := task(swarm.TaskStateRunning, 0, "")
	started := running
	started.Status.Timestamp = now
	final := task(swarm.TaskStateComplete, 0, "")
	final.Spec.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionOnFailure}
	moved := task(swarm.TaskStateShutdown, 0, "")
	checked := task(swarm.TaskStateStarting, 0, "")
	unchecked := checked
	unchecked.Spec.ContainerSpec = &swarm.ContainerSpec{Healthcheck: NoHealthcheck()}
	for name, test := range map[string]struct {
		tasks  []swarm.Task // newest first
		state  plugin.InstanceState
		reason string
	}{
		"running":             {[]swarm.Task{running, crashed, crashed, crashed}, plugin.InstanceReady, ""},
		"just started":        {[]swarm.Task{started}, plugin.InstanceStarting, ""},
		"not healthy":         {[]swarm.Task{checked}, plugin.InstanceStarting, "the image's health check has not passed"},
		"slow to start":       {[]swarm.Task{unchecked}, plugin.InstanceStarting, ""},
		"crashed once":        {[]swarm.Task{crashed}, plugin.InstanceStarting, "ended with exit code 3"},
		"crashing":            {[]swarm.Task{started, crashed, crashed, crashed}, plugin.InstanceFailed, "ended 3 times, the last time with exit code 3"},
		"no image":            {[]swarm.Task{rejected, rejected, rejected}, plugin.InstanceFailed, "ended 3 times, the last time with an error: No such image: sha256:ab"},
		"no machine":          {[]swarm.Task{pending}, plugin.InstanceStarting, pending.Status.Err},
		"not restarted":       {[]swarm.Task{final}, plugin.InstanceFailed, "ended with exit code 0"},
		"moved several times": {[]swarm.Task{started, moved, moved, moved}, plugin.InstanceStarting, ""},
	} {
		for i := range test.tasks {
			test.tasks[i].CreatedAt = now.Add(-time.Duration(i) * time.Second)
		}
		if got, _ := SlotStatus(test.tasks, now); got.State != test.state || got.Reason != test.reason {
			t.Errorf("%s: status is %+v", name, got)
		}
	}
}

func TestNamesInSwarms(t *testing.T) {
	long := "waypoint-the.quick.brown.fox-jumps-over-the-lazy-dog-and-runs-away-"
	for name, want := range map[string]string{"shop-web.v2-v1": "shop-web-v2-v1", long + "1": "", long + "2": ""} {
		got := SwarmName(name)
		if want != "" && got != want || len(got) > maxSwarmName {
			t.Errorf("name of %s is %s", name, got)
		}
	}
	if SwarmName(long+"1") == SwarmName(long+"2") {
		t.Error("different names became the same")
	}
}

func TestAKilledTaskNamesItsMemoryLimit(t *testing.T) {
	for _, c := range []struct {
		code  int
		limit int64
		want  string
	}{
		{137, 64 << 20, "with exit code 137, probably because it reached its memory limit of 64 MiB"},
		{137, 0, "with exit code 137"},
		{1, 64 << 20, "with exit code 1"},
	} {
		task := &swarm.Task{
			Spec:   swarm.TaskSpec{Resources: &swarm.ResourceRequirements{Limits: &swarm.Limit{MemoryBytes: c.limit}}},
			Status: swarm.TaskStatus{ContainerStatus: &swarm.ContainerStatus{ExitCode: c.code}},
		}
		if got := DescribeTaskEnd(task); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

package runner_test

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/jobpb"
	"waypoint/internal/wait"
	"waypoint/runner"
)

func TestIndependentAppsStopAndStartTogether(t *testing.T) {
	t.Parallel()
	j := newJournal(t, 15*time.Second)
	j.onCommit = func(func() error) error { return errors.New("no quorum") }
	// The old versions of both apps stop twice and start once. Each of these calls waits for that of the other app.
	meetings := map[bool]chan struct{}{false: make(chan struct{}), true: make(chan struct{})}
	meet := func(version string, runs bool) {
		var send, receive chan struct{}
		switch version {
		case "web1":
			send = meetings[runs]
		case "worker1":
			receive = meetings[runs]
		default:
			return
		}
		select {
		case send <- struct{}{}:
		case <-receive:
		case <-time.After(wait.Scaled(timeout)):
			t.Errorf("%s has waited alone to change to running: %t", version, runs)
		}
	}
	j.beforeChange.Store(&meet)
	j.update(jobpb.State_STATE_FAILED, eventsOfRevert)
}

func TestTheTimeOfVerifyCountsFromTheStartOfTheChangedApps(t *testing.T) {
	t.Parallel()
	const healthyTime = 6 * time.Second
	j := newJournal(t, 15*time.Second, func(_ *journal, c *runner.Config) { c.SetMinHealthyTime(healthyTime) })
	j.changed = "worker"
	var times sync.Map
	// The unchanged app comes last, and takes longer to start than the changed one must run.
	delay := func(version string, runs bool) {
		if runs && version == "web1" {
			<-time.After(healthyTime)
			times.Store("started", time.Now())
		}
	}
	j.beforeChange.Store(&delay)
	j.onCommit = func(send func() error) error {
		started, _ := times.Load("started")
		if took := time.Since(started.(time.Time)); took < time.Second || took >= healthyTime {
			t.Errorf("the commit comes %s after the last start", took)
		}
		return send()
	}
	j.update(jobpb.State_STATE_SUCCEEDED, "-web1 -worker1 -db1 +db1 +worker2 +web1")
}

func TestAnAtomicUpDoesNotWaitForAnAppThatWaitsForItsURL(t *testing.T) {
	t.Parallel()
	j := newJournal(t, 15*time.Second, func(j *journal, c *runner.Config) {
		c.SetURLGrace(time.Millisecond)
		provider := &hostnamepb.Hostname{Name: "login.example.com", App: &apppb.Ref{Project: "shop", App: "login", Workspace: "default"}}
		j.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"login"}}})
		build := &commandpb.BuildCreate{Build: &deploymentpb.Build{Id: "build", App: provider.GetApp()}}
		j.Do(&commandpb.Command_BuildCreate{BuildCreate: build}) // The status now has the app, and so its URL.
		j.Do(&commandpb.Command_HostnameAdd{HostnameAdd: &commandpb.HostnameAdd{Hostname: provider}})
	})
	j.changed = "worker"
	j.mu.Lock()
	j.needsURL = map[string]bool{"web1": true}
	j.output = `Get "https://login.example.com/keys": status 503`
	j.mu.Unlock()
	stages := j.update(jobpb.State_STATE_SUCCEEDED, "-web1 -worker1 -db1 +db1 +worker2 +web1").GetStages()
	var names []string
	for _, s := range stages {
		names = append(names, s.GetName())
	}
	if !strings.Contains(strings.Join(names, ", "), "commit, verify after hold") {
		t.Errorf("the stages are %v", names)
	}

	j.onCommit = func(func() error) error { return errors.New("no quorum") }
	job := j.update(jobpb.State_STATE_FAILED, "-web1 -worker2 -db1 +db1 +worker3 +web1 -web1 -worker3 -db1 +db1 +worker2 +web1")
	if !strings.HasSuffix(job.GetError(), "all apps and data are as before") {
		t.Errorf("the error is %q", job.GetError())
	}
}

func TestOnlyAWholeHostCounts(t *testing.T) {
	for text, want := range map[string]bool{
		"https://Example.com/keys": true, "--issuer=example.com:443": true, "example.com": true, "cannot reach example.com.": true,
		"https://gate.example.com": false, "admin@example.com": false, "example.com.au": false, "example.company": false,
	} {
		if got := runner.NamesHost(text, "example.com"); got != want {
			t.Errorf("%q names the host: %t", text, got)
		}
	}
}

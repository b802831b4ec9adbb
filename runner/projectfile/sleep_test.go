package projectfile

import (
	"testing"
	"time"
)

func TestWorkspacesChangeTheIdleTime(t *testing.T) {
	text := `project = "shop"
		app "web" {
			idle = "30m"
			workspace "test" { idle = "5s" }
			workspace "live" { idle = "never" }
			workspace "other" { may_exit = true }
		}
		app "api" {}`
	for workspace, want := range map[string]time.Duration{"test": 5 * time.Second, "live": 0, "other": 30 * time.Minute} {
		p := load(t, text, nil, workspace)
		if got := p.App("web").Idle.AsDuration(); got != want || p.App("api").Idle != nil {
			t.Errorf("in %s, web sleeps after %s and api after %v", workspace, got, p.App("api").Idle)
		}
	}
}

package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"waypoint/api/jobpb"
)

// TestSentFolderSurvivesItsNode sends a project's directory to one node and kills that node. Then a runner
// starts, which builds the project.
func TestSentFolderSurvivesItsNode(t *testing.T) {
	t.Parallel()
	p := startProcesses(t)
	p.WorkDir = t.TempDir()
	text := "project = \"sent\"\napp \"web\" {\n  build {\n    use \"exec\" {\n      command = [\"cat\", \"waypoint.hcl\"]\n    }\n  }\n}\n"
	p.check(os.WriteFile(filepath.Join(p.WorkDir, "waypoint.hcl"), []byte(text), 0o600))
	id, err := p.Run(t.Context(), "build", "-remote", "-detach", "-addr="+p.Nodes[0].Addr)
	p.check(err)
	p.Nodes[0].Kill()
	p.check(os.RemoveAll(p.WorkDir))
	p.WorkDir = ""

	agent := p.Command(t.Context(), "runner", "agent", "-addr="+p.Nodes[1].Addr+","+p.Nodes[2].Addr)
	p.check(agent.Start())
	t.Cleanup(func() {
		if err := agent.Process.Signal(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		_ = agent.Wait() // its exit code is not what is tested
	})
	var reply jobpb.GetResponse
	eventually(t, "the job to end", func() bool {
		return p.Query(t.Context(), &reply, "job", "inspect", strings.TrimSpace(id)) == nil && reply.GetJob().GetEndedAt() != nil
	})
	if job := reply.GetJob(); job.GetState() != jobpb.State_STATE_SUCCEEDED {
		t.Errorf("the job has failed: %s", job.GetError())
	}
}

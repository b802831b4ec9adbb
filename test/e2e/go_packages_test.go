package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/api/projectpb"
	"waypoint/test/harness"
	"waypoint/test/must"
)

func TestDocumentedGoProgramListsApps(t *testing.T) {
	t.Parallel()
	page, err := harness.ReadGuide("reference/scripting.md")
	must.NoError(t, err)
	_, source, _ := strings.Cut(string(page), "```go\n")
	source, _, _ = strings.Cut(source, "```")
	program := filepath.Join(t.TempDir(), "apps")
	must.NoError(t, os.WriteFile(program+".go", []byte(source), 0o600))
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-o", program, program+".go")
	build.Env = append(os.Environ(), "CGO_ENABLED=0") // the build of the binaries has compiled the packages without cgo
	harness.Prints(t, build, 0, "")

	c := startCluster(t, 1, func(c *harness.Cluster) { c.AnyPort = true })
	ctx := testContext(t)
	c.WorkDir = t.TempDir()
	must.NoError(t, os.CopyFS(c.WorkDir, os.DirFS("../../examples/hello")))
	mustRun(t, c, ctx, "init")
	var list projectpb.ListProjectsResponse
	must.NoError(t, c.Query(ctx, &list, "project", "list"))
	project := list.GetProjects()[0]

	apps := func(project string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, program, project)
		cmd.Env = []string{
			"WAYPOINT_SERVER_ADDR=" + c.Nodes[0].Addr, "WAYPOINT_SERVER_CA=" + c.CA, "WAYPOINT_SERVER_TOKEN=" + c.Token,
		}
		return cmd
	}
	harness.Prints(t, apps(project.GetName()), 0, project.GetApps()[0].GetName()+"\n")
	harness.Prints(t, apps("nosuch"), 1, "the cluster has no project nosuch")
}

package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/command/cli"
	"waypoint/test/clitest"
	"waypoint/test/must"
)

// completes returns what the shell offers for a command line.
func completes(w *clitest.Fixture, line string) string {
	w.T.Helper()
	w.T.Setenv("COMP_LINE", line)
	w.Environ = append(w.Environ, "COMP_LINE="+line)
	// The library writes to the process's own standard output.
	stdout := capture(w.T, func() { Main(w.T.Context(), w.Env, nil) })
	return strings.Join(strings.Fields(stdout), " ")
}

func TestCompletionOffersNamesFromProjectAndCluster(t *testing.T) {
	w := newTestEnv(t)
	w.WriteProject("shop", "web", "worker")
	w.Cluster.Answer(projects+"GetProject", &projectpb.GetProjectResponse{Project: &projectpb.Project{Apps: []*projectpb.App{{Name: "api"}}}})
	w.Cluster.Answer(deployments+"ListDeployments", &deploymentpb.ListDeploymentsResponse{Deployments: []*deploymentpb.Deployment{{Sequence: 12}, {Sequence: 3}, {Sequence: 12}}})
	w.Cluster.Answer(deployments+"ListInstances", &deploymentpb.ListInstancesResponse{Instances: []*deploymentpb.Instance{{Id: idA}}})
	w.Cluster.Answer(jobs+"List", &jobpb.ListResponse{Jobs: []*jobpb.Job{{Id: idA}, {Id: idB}}})
	w.Cluster.Answer(projects+"ListProjects", &projectpb.ListProjectsResponse{Projects: []*projectpb.Project{{Name: "shop"}, {Name: "blog"}}})
	w.Cluster.Answer(projects+"ListWorkspaces", &projectpb.ListWorkspacesResponse{Workspaces: []*projectpb.Workspace{{Name: "default"}, {Name: "staging"}}})
	w.Cluster.Answer(deployments+"Status", &deploymentpb.StatusResponse{Apps: []*deploymentpb.AppStatus{
		{App: &apppb.Ref{App: "renamed"}, Deployment: &deploymentpb.Deployment{}}, {App: &apppb.Ref{App: "destroyed"}},
	}})
	for line, want := range map[string]string{
		"waypoint up -workspace=":                 "default staging",
		"waypoint port-forward -w s":              "staging",
		"waypoint logs -project=s":                "shop",
		"waypoint project inspect ":               "shop blog",
		"waypoint workspace list -p b":            "blog",
		"waypoint logs -app=":                     "web worker renamed",
		"waypoint up -app wo":                     "worker",
		"waypoint config policy -app=w":           "web worker",
		"waypoint logs -project=other -app=":      "api",
		"waypoint release -deployment=":           "v12 v3",
		"waypoint destroy -app=web -deployment=v": "v12 v3",
		"waypoint logs -instance=":                "00000A",
		"waypoint job inspect ":                   idA + " " + idB,
		"waypoint job cancel 01JNB":               idB,
		"waypoint help trou":                      "troubleshooting",
		"waypoint help resto":                     "restore",
		"waypoint help al":                        "all",
		"waypoint help topics log":                "logs",
		"waypoint help config p":                  "policy",
		"waypoint help operator raft l":           "list-peers",
	} {
		if got := completes(w, line); got != want {
			t.Errorf("%q is completed with %q, want %q", line, got, want)
		}
	}
	completes(w, "waypoint release -project=other -app=api -deployment=")
	want := &apppb.Ref{Project: "other", App: "api"}
	if got := w.Cluster.Request(deployments + "ListDeployments").(*deploymentpb.ListDeploymentsRequest).GetApp(); !proto.Equal(got, want) {
		t.Errorf("asked for deployments of %v, want %v", got, want)
	}
}

func TestCompletionIsInstalledInHome(t *testing.T) {
	w := newTestEnv(t)
	home := t.TempDir()
	w.Environ = []string{"HOME=" + home}
	w.Fails(cli.ExitFailure, "no configuration of bash, zsh or fish in "+home, "-autocomplete-install")
	program, err := os.Executable()
	must.NoError(t, err)
	bash, zsh, fish := filepath.Join(home, ".bashrc"), filepath.Join(home, ".zshrc"), filepath.Join(home, ".config/fish/completions/waypoint.fish")
	write := func(path, text string) {
		t.Helper()
		must.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
	holds := func(path, want string) {
		t.Helper()
		if text, err := os.ReadFile(path); err != nil || string(text) != want {
			t.Errorf("%s (%v):\n%s\nwant:\n%s", path, err, text, want)
		}
	}
	write(bash, "alias l=ls\ncomplete -C /old/waypoint waypoint\nset -o vi")
	write(zsh, "")
	must.NoError(t, os.MkdirAll(filepath.Join(home, ".config/fish"), 0o700))
	const added = "Added shell completion to %s. Open a new shell to use it.\n"
	w.Prints(strings.ReplaceAll(added, "%s", bash)+strings.ReplaceAll(added, "%s", zsh)+strings.ReplaceAll(added, "%s", fish), "-autocomplete-install")
	installed := "alias l=ls\nset -o vi\ncomplete -C " + program + " waypoint\n"
	holds(bash, installed)
	holds(zsh, "autoload -U +X bashcompinit && bashcompinit\ncomplete -o nospace -C "+program+" waypoint\n")
	if text, err := os.ReadFile(fish); err != nil || !strings.Contains(string(text), "\n    "+program+"\n") {
		t.Errorf("%v: %s", err, text)
	}
	w.Prints(bash+" already has shell completion.\n"+zsh+" already has shell completion.\n"+fish+" already has shell completion.\n", "--autocomplete-install")
	holds(bash, installed)

	const removed = "Removed shell completion from %s. Shells that are already open keep it.\n"
	w.Prints(strings.ReplaceAll(removed, "%s", bash)+strings.ReplaceAll(removed, "%s", zsh)+strings.ReplaceAll(removed, "%s", fish), "-autocomplete-uninstall")
	holds(bash, "alias l=ls\nset -o vi\n")
	holds(zsh, "")
	if _, err := os.Stat(fish); !os.IsNotExist(err) {
		t.Errorf("%s is still there: %v", fish, err)
	}
	w.Prints("Shell completion is not installed.\n", "-autocomplete-uninstall")
	w.Environ = nil
	w.Fails(cli.ExitFailure, "HOME is not set", "-autocomplete-install")
}

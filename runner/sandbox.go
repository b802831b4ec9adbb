package runner

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"waypoint/internal/allowance"
	"waypoint/internal/statedir"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/sandbox"
	"waypoint/runner/projectfile"
)

// provideSandbox chooses the directories for the job's commands, if these run in containers. The caller calls remove
// when the job has ended.
func provideSandbox(p *pipeline) (remove func(), err error) {
	if p.folder.temp == nil || !p.attempt.lacksRunnerUser() {
		return func() {}, nil
	}
	home, err := statedir.NewTemp("home")
	if err != nil {
		return nil, err
	}
	p.sandbox = &plugin.Sandbox{Files: p.folder.temp.Path, Home: home.Path}
	if p.folder.checkout != nil {
		p.sandbox.ReadOnly = p.folder.checkout.Repositories()
	}
	if dir := p.project.RenderedDir(); dir != "" {
		p.sandbox.ReadOnly = append(p.sandbox.ReadOnly, dir)
	}
	return func() { _ = home.Remove() }, nil // A later job removes what is left.
}

// checkDirectories returns an error if a command of a confined job has replaced a directory of the project by a link
// that leads out of its files. The next steps run outside of the command's container, and would follow the link.
func checkDirectories(project *projectfile.Project) error {
	for _, app := range project.Apps {
		if err := project.CheckPath(app.Dir); err != nil {
			return fmt.Errorf("the path of app %s: %w", app.Name, err)
		}
	}
	return project.CheckPath(project.Dir)
}

// warnOfUnguarded says where nothing keeps the containers of a confined job away from the machines.
func warnOfUnguarded(ctx context.Context, o *operation) {
	if !o.AppOf(nil).Forbids(allowance.MachineAddresses) {
		return
	}
	hosts := slices.Clone(o.Registration.GetUnguardedHosts())
	if !slices.Contains(hosts, o.Host) && !isGuarded(ctx, o) {
		hosts = append(hosts, o.Host)
	}
	if len(hosts) > 0 {
		o.Printf("Warning: on %s, this job's containers and builds can reach link-local addresses and the machines' "+
			"ports. Only the machine service closes them: see \"waypoint machine list\".\n", strings.Join(hosts, ", "))
	}
}

// isGuarded reports whether the machine service can confine the containers of the runner's engine. If the servers have
// only loopback addresses, databases and relays are in the machine's own network.
func isGuarded(ctx context.Context, o *operation) bool {
	e, err := engine.Connect(ctx)
	if err != nil {
		return false
	}
	defer e.Close()
	servers := &plugin.Entrypoint{ServerAddrs: o.attempt.runner.serverAddrs()}
	return sandbox.IsGuarded(e) && !servers.Loopback()
}

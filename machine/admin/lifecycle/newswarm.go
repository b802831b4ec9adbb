package lifecycle

import (
	"fmt"
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
)

// Restarts returns what brings the apps and their databases into a new swarm of the same machines. The apps must still
// run, because only the old swarm knows on which machine an app has its directories.
func (c *Cluster) Restarts() ([]*Todo, error) {
	var todos []*Todo
	for _, ref := range c.DeployedWorkspaces() {
		command := "waypoint up -remote -workspace=" + ref.GetWorkspace()
		hosts, err := c.hostsWithDirectories(ref)
		switch {
		case err != nil:
			return nil, err
		case len(hosts) > 1:
			return nil, errs.New(errs.Conflict, "the apps of project %s have directories or external volumes on %s, "+
				"but a new swarm would start them all on one machine: move that data to one machine first",
				ref.GetProject(), strings.Join(hosts, " and "))
		case len(hosts) == 1:
			command += " -host=" + hosts[0]
		}
		todos = append(todos, deployAgain(ref, command))
	}
	return todos, nil
}

// DeployFromFiles returns the advice for a workspace whose recorded versions have failed to start.
func DeployFromFiles(ref *apppb.Ref, cause error) *Todo {
	return &Todo{
		Text: fmt.Sprintf("Project %s has not started from its recorded versions: %v. Repeat the recovery, or run this in "+
			"the project's directory, with the version that is in production:", ref.GetProject(), cause),
		Commands: []string{"waypoint up -remote -force " + scopeFlags(ref)},
	}
}

func deployAgain(ref *apppb.Ref, commands ...string) *Todo {
	return &Todo{
		Text: fmt.Sprintf("To start project %s in the new swarm, run this in its directory, "+
			"with the version that is in production:", ref.GetProject()),
		Commands: commands,
	}
}

// DeployedWorkspaces returns an app or a database of each workspace that has any in the swarm.
func (c *Cluster) DeployedWorkspaces() []*apppb.Ref {
	var refs []*apppb.Ref
	add := func(ref *apppb.Ref) {
		sameWorkspace := func(other *apppb.Ref) bool { return scopeFlags(other) == scopeFlags(ref) }
		if !slices.ContainsFunc(refs, sameWorkspace) {
			refs = append(refs, ref)
		}
	}
	for _, app := range c.Apps {
		if isService(app.GetDeployment()) || isService(app.GetReleased()) {
			add(app.GetDeployment().GetApp())
		}
	}
	for _, status := range c.Databases {
		if status.GetDatabase().GetSpec().GetPlacement().GetSwarm() != "" {
			add(status.GetDatabase().GetApp())
		}
	}
	return refs
}

// isService reports whether a deployment is a service of the swarm. Other deployments of Docker belong to a host.
func isService(d *deploymentpb.Deployment) bool {
	return d.GetPlugin() == "docker" && d.GetHost() == "" && d.GetDestroyedAt() == nil
}

// hostsWithDirectories returns the machines on which the services of a workspace have data whose place the cluster does
// not record. An app that also has a recorded volume follows that volume.
func (c *Cluster) hostsWithDirectories(workspace *apppb.Ref) (hosts []string, err error) {
	for _, app := range c.Apps {
		d := app.GetDeployment()
		hasUnrecordedData := len(d.GetStorage().GetShared()) > 0 && len(d.GetStorage().GetVolumes()) == 0
		if scopeFlags(d.GetApp()) != scopeFlags(workspace) || !isService(d) || !hasUnrecordedData {
			continue
		}
		if len(app.GetMachines()) == 0 {
			return nil, errs.New(errs.Conflict, "it is not known on which machine app %s has its %s: "+
				"start the app with the entrypoint, or destroy it", path(d.GetApp()), d.GetStorage().GetShared()[0])
		}
		hosts = append(hosts, app.GetMachines()...)
	}
	slices.Sort(hosts)
	return slices.Compact(hosts), nil
}

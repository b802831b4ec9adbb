package state

import "waypoint/api/apppb"

// ObserveApps adds to the watch set what users see of the apps that match: their records, instances,
// jobs, hostnames and variables, and the cluster's nodes and runners. It reads nothing.
func (tx *Tx) ObserveApps(ref *apppb.Ref) {
	t := tx.tables
	app := refPrefix(ref)
	var project key
	if ref.GetProject() != "" {
		project = key{}.str(ref.GetProject())
	}
	tx.observe(t.builds.tree("app"), app)
	tx.observe(t.deployments.tree("app"), app)
	tx.observe(t.releases.tree("app"), app)
	tx.observe(t.instances.tree("app"), app)
	tx.observe(t.hostnames.tree("app"), app)
	tx.observe(t.hostnames.tree("paths"), project)
	tx.observe(t.sites.tree(primary), app)
	tx.observe(t.runs.tree("app"), app)
	tx.observe(t.databases.tree("app"), project)
	tx.observe(t.jobs.tree("project"), project)
	tx.observe(t.config.tree(primary), project)
	tx.observe(t.projects.tree(primary), project)
	tx.observe(t.nodes.tree(primary), nil)
	tx.observe(t.runners.tree(primary), nil)
	tx.observe(t.targets.tree(primary), nil)
}

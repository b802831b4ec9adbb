package volume

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/api/volumepb"
	"waypoint/fsm/state"
)

// GetLeftovers says what the workspace that the calling job destroys may have left on machines.
func (s workspaceService) GetLeftovers(
	ctx context.Context, _ *volumepb.GetLeftoversRequest,
) (*volumepb.Leftovers, error) {
	tx, spec, err := s.readFor(ctx, (*jobpb.Spec).EmptiesWorkspace)
	if err != nil {
		return nil, err
	}
	ref := &apppb.Ref{Project: spec.GetProject(), Workspace: spec.GetWorkspace()}
	left := &volumepb.Leftovers{Hosts: hostsOf(tx, ref)}
	for _, p := range tx.Projects() {
		for _, v := range p.GetVolumes() {
			switch {
			case p.GetName() == ref.GetProject() && v.GetWorkspace() == ref.GetWorkspace():
				record := describe(tx, p, v, s.cfg.Now())
				record.Backups = p.BackupsOf(v.GetWorkspace(), v.GetName()).Public() // Only a block has keepers.
				left.Volumes = append(left.Volumes, record)
			case strings.HasPrefix(v.GetSource(), ref.GetProject()) && !v.Missing():
				left.ForeignVolumes = append(left.ForeignVolumes, v.GetSource())
			}
		}
	}
	for _, d := range tx.Deployments(ref, true, 0) {
		left.Deployments = append(left.Deployments, d.GetId())
	}
	addArtifacts(tx, ref, left)
	return left, nil
}

// addArtifacts adds the builds and images of a workspace, and the images of the project's other workspaces.
func addArtifacts(tx *state.Tx, ref *apppb.Ref, left *volumepb.Leftovers) {
	var foreign []*deploymentpb.Artifact
	for _, a := range tx.Artifacts(&apppb.Ref{Project: ref.GetProject()}, 0) {
		if a.GetApp().GetWorkspace() == ref.GetWorkspace() {
			left.Images = append(left.Images, imageNames(a)...)
		} else {
			foreign = append(foreign, a)
		}
	}
	for _, d := range tx.Deployments(&apppb.Ref{Project: ref.GetProject()}, false, 0) {
		if d.GetApp().GetWorkspace() != ref.GetWorkspace() {
			foreign = append(foreign, tx.Artifact(d.GetArtifactId()))
		}
	}
	for _, a := range foreign {
		left.ForeignImages = append(left.ForeignImages, imageNames(a)...)
	}
	for _, b := range tx.Builds(ref, 0) {
		// Runners keep the output of a build under a path that has the build's ID.
		hasOutput := func(a *deploymentpb.Artifact) bool { return bytes.Contains(a.GetData(), []byte(b.GetId())) }
		if !slices.ContainsFunc(foreign, hasOutput) {
			left.Builds = append(left.Builds, b.GetId())
		}
	}
}

func imageNames(a *deploymentpb.Artifact) []string {
	all := []string{a.GetImage().GetName(), a.GetImage().GetDigest()}
	return slices.DeleteFunc(all, func(name string) bool { return name == "" })
}

// hostsOf lists the machines of the cluster, the hosts of permanent runners, and the hosts on which a workspace has
// data or instances. A host that has only built for the workspace may have been temporary, so nobody waits for it.
func hostsOf(tx *state.Tx, ref *apppb.Ref) []*volumepb.Host {
	hosts := map[string]*volumepb.Host{}
	add := func(name string, hasEngine bool) {
		if hosts[name] == nil {
			hosts[name] = &volumepb.Host{Name: name}
		}
		hosts[name].HasEngine = hosts[name].HasEngine || hasEngine
	}
	for _, m := range tx.Machines() {
		add(m.GetName(), true)
	}
	project := tx.Project(ref.GetProject())
	for _, v := range project.GetVolumes() {
		if v.GetWorkspace() == ref.GetWorkspace() && !v.GetHasCopies() && !v.Missing() {
			add(v.Agent(), true)
		}
	}
	for _, d := range tx.AppDeployments(ref, true, 0) {
		if d.GetStatus() != deploymentpb.Status_STATUS_DESTROYED {
			add(d.GetHost(), false)
		}
		for _, v := range d.GetStorage().GetVolumes() {
			// The volumes of a deployment that has failed have no records.
			if !v.GetHasCopies() && project.Volume(ref.GetWorkspace(), v.GetName()) == nil {
				add(cmp.Or(d.GetHost(), v.Agent()), true)
			}
		}
	}
	for _, b := range project.GetBackups() {
		for _, keeper := range b.GetKeepers() {
			// In a cluster of machines, a keeper that is not listed yet has been removed.
			if b.GetApp().GetWorkspace() == ref.GetWorkspace() && len(tx.Machines()) == 0 {
				add(keeper.GetHost(), false)
			}
		}
	}
	for _, db := range tx.Databases(ref) {
		add(db.GetSpec().GetPlacement().GetRunnerHost(), true)
	}
	for _, r := range tx.VolumeAgents() {
		add(r.GetHost(), r.GetSwarmRole() != runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED)
		hosts[r.GetHost()].Connected = tx.MachineStatus(r.GetHost()).Reachable
	}
	maps.DeleteFunc(hosts, func(name string, _ *volumepb.Host) bool { return name == "" || hasMissedFork(tx, name, ref) })
	byName := func(a, b *volumepb.Host) int { return cmp.Compare(a.GetName(), b.GetName()) }
	return slices.SortedFunc(maps.Values(hosts), byName)
}

// hasMissedFork reports whether a machine has failed since before a fork was made, and so has nothing of it. The next
// restore test must not wait for that machine.
func hasMissedFork(tx *state.Tx, host string, ref *apppb.Ref) bool {
	fork, m := tx.Fork(ref.GetProject(), ref.GetWorkspace()), tx.Machine(host)
	failedAt := m.GetDownSince()
	if failedAt == nil && state.StatusOf(m).DrainedForFault {
		failedAt = m.GetDrain().GetStartedAt()
	}
	return fork != nil && failedAt != nil && failedAt.AsTime().Before(fork.GetCreatedAt().AsTime())
}

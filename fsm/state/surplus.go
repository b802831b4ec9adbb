package state

import (
	"iter"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
)

// Surplus are records of operations that nothing needs any more.
type Surplus struct {
	Builds      []*deploymentpb.Build
	Artifacts   []*deploymentpb.Artifact // of Builds
	Deployments []*deploymentpb.Deployment
	Releases    []*deploymentpb.Release
}

// Len returns the number of records.
func (s Surplus) Len() int {
	return len(s.Builds) + len(s.Artifacts) + len(s.Deployments) + len(s.Releases)
}

// Surplus returns old operations of an app in a workspace, at most limit of each kind. It
// leaves out the keep newest of each kind, what has not ended, and
//
//   - deployments that are not destroyed or whose instances are still recorded,
//   - the newest successful release, and that of each deployment that is not destroyed:
//     they say what serves, and what a rollback returns to,
//   - the newest artifact, and those of deployments that are recorded, with their builds.
func (tx *Tx) Surplus(ref *apppb.Ref, keep, limit int) Surplus {
	s := Surplus{
		Deployments: surplus(newest(tx.tables.deployments, tx.reader, ref), keep, limit, func(d *deploymentpb.Deployment) bool {
			return d.GetStatus() != deploymentpb.Status_STATUS_DESTROYED || len(tx.Instances(nil, d.GetId(), true)) > 0
		}),
		Releases: surplus(newest(tx.tables.releases, tx.reader, ref), keep, limit, tx.neededReleases()),
	}
	s.Builds = surplus(newest(tx.tables.builds, tx.reader, ref), keep, limit, tx.neededBuilds(ref, s.Deployments))
	for _, b := range s.Builds {
		if a := tx.Artifact(b.GetArtifactId()); a != nil {
			s.Artifacts = append(s.Artifacts, a)
		}
	}
	return s
}

// surplus collects at most limit rows that are not needed after the first keep. It asks
// about each row, in order.
func surplus[M numbered](rows iter.Seq[M], keep, limit int, needed func(M) bool) []M {
	var list []M
	seen := 0
	for row := range rows {
		seen++
		if need := needed(row); need || seen <= keep {
			continue
		}
		if len(list) == limit {
			break
		}
		list = append(list, row)
	}
	return list
}

// neededReleases returns a function for releases, newest first.
func (tx *Tx) neededReleases() func(*deploymentpb.Release) bool {
	seen := map[string]bool{} // deployments whose newest successful release was there
	return func(r *deploymentpb.Release) bool {
		switch {
		case r.GetStatus() == deploymentpb.Status_STATUS_RUNNING:
			return true
		case r.GetStatus() != deploymentpb.Status_STATUS_SUCCEEDED || seen[r.GetDeploymentId()]:
			return false
		}
		first := len(seen) == 0
		seen[r.GetDeploymentId()] = true
		d := tx.Deployment(r.GetDeploymentId())
		return first || d != nil && d.GetStatus() != deploymentpb.Status_STATUS_DESTROYED
	}
}

// neededBuilds returns a function for builds of ref, newest first, that leaves out what only
// the surplus deployments use. An app's artifacts can be deployed in all of its workspaces.
func (tx *Tx) neededBuilds(ref *apppb.Ref, surplus []*deploymentpb.Deployment) func(*deploymentpb.Build) bool {
	gone := make(map[*deploymentpb.Deployment]bool, len(surplus))
	for _, d := range surplus {
		gone[d] = true
	}
	used := map[string]bool{} // artifacts
	for d := range tx.tables.deployments.ascend(tx.reader, "app", refPrefix(&apppb.Ref{Project: ref.GetProject(), App: ref.GetApp()})) {
		if d.GetArtifactId() != "" && !gone[d] {
			used[d.GetArtifactId()] = true
		}
	}
	first := true // no artifact was there yet
	return func(b *deploymentpb.Build) bool {
		latest := first && b.GetArtifactId() != ""
		first = first && !latest
		return latest || b.GetStatus() == deploymentpb.Status_STATUS_RUNNING || used[b.GetArtifactId()]
	}
}

// AppsWithSurplus lists at most limit apps, each in a workspace, for which Surplus returns
// something.
func (tx *Tx) AppsWithSurplus(keep, limit int) []*apppb.Ref {
	var list []*apppb.Ref
	for c := range tx.tables.counters.ascend(tx.reader, primary, nil) {
		if len(list) == limit {
			break
		}
		if mayHaveSurplus(c, keep) && tx.Surplus(c.GetApp(), keep, 1).Len() > 0 {
			list = append(list, c.GetApp())
		}
	}
	return list
}

func mayHaveSurplus(c *commandpb.Counters, keep int) bool {
	return max(c.GetBuilds(), c.GetDeployments(), c.GetReleases()) > uint64(keep)
}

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
	Artifacts   []*deploymentpb.Artifact // the artifacts of Builds
	Deployments []*deploymentpb.Deployment
	Releases    []*deploymentpb.Release
}

// Len returns the number of records.
func (s Surplus) Len() int {
	return len(s.Builds) + len(s.Artifacts) + len(s.Deployments) + len(s.Releases)
}

// Surplus returns old operations of an app in a workspace, at most limit of each kind. It
// leaves out the newest keep of each kind, operations that have not ended, and
//
//   - deployments that are not destroyed or whose instances are still recorded,
//   - the newest successful release, and the newest successful release of each deployment that is not destroyed:
//     they say what serves, and what a rollback returns to,
//   - the newest artifact, and the artifacts of deployments that stay recorded, with their builds.
func (tx *Tx) Surplus(ref *apppb.Ref, keep, limit int) Surplus {
	neededDeployment := func(d *deploymentpb.Deployment) bool {
		return d.GetStatus() != deploymentpb.Status_STATUS_DESTROYED || len(tx.Instances(nil, d.GetId(), true)) > 0
	}
	var s Surplus
	s.Deployments = surplus(newest(tx.tables.deployments, tx, ref), keep, limit, neededDeployment)
	s.Releases = surplus(newest(tx.tables.releases, tx, ref), keep, limit, tx.neededReleases())
	s.Builds = surplus(newest(tx.tables.builds, tx, ref), keep, limit, tx.neededBuilds(ref, s.Deployments))
	for _, b := range s.Builds {
		if a := tx.Artifact(b.GetArtifactId()); a != nil {
			s.Artifacts = append(s.Artifacts, a)
		}
	}
	return s
}

// surplus skips the first keep rows, and collects at most limit of the other rows that are not needed.
// It calls needed for the skipped rows too, in order, because needed may remember the rows that it has seen.
func surplus[M numbered](rows iter.Seq[M], keep, limit int, needed func(M) bool) []M {
	var list []M
	seen := 0
	for row := range rows {
		seen++
		if needed(row) || seen <= keep {
			continue
		}
		if len(list) == limit {
			break
		}
		list = append(list, row)
	}
	return list
}

// neededReleases returns a function that reports whether a release is still needed.
// The function must be called for each release, newest first.
func (tx *Tx) neededReleases() func(*deploymentpb.Release) bool {
	seen := map[string]bool{} // deployments of which a successful release has been seen
	return func(r *deploymentpb.Release) bool {
		switch {
		case r.GetStatus() == deploymentpb.Status_STATUS_RUNNING:
			return true
		case r.GetStatus() != deploymentpb.Status_STATUS_SUCCEEDED || seen[r.GetDeploymentId()]:
			return false
		}
		isCurrent := len(seen) == 0
		seen[r.GetDeploymentId()] = true
		d := tx.Deployment(r.GetDeploymentId())
		return isCurrent || d != nil && d.GetStatus() != deploymentpb.Status_STATUS_DESTROYED
	}
}

// neededBuilds returns a function that reports whether a build of ref is still needed once the surplus
// deployments are gone. The function must be called for each build, newest first.
func (tx *Tx) neededBuilds(ref *apppb.Ref, surplus []*deploymentpb.Deployment) func(*deploymentpb.Build) bool {
	gone := make(map[*deploymentpb.Deployment]bool, len(surplus))
	for _, d := range surplus {
		gone[d] = true
	}
	used := map[string]bool{} // by the ID of an artifact
	// An app's artifacts can be deployed in any of its workspaces.
	allWorkspaces := refPrefix(&apppb.Ref{Project: ref.GetProject(), App: ref.GetApp()})
	for d := range tx.tables.deployments.ascend(tx, "app", allWorkspaces) {
		if d.GetArtifactId() != "" && !gone[d] {
			used[d.GetArtifactId()] = true
		}
	}
	sawArtifact := false
	return func(b *deploymentpb.Build) bool {
		if !sawArtifact && b.GetArtifactId() != "" {
			sawArtifact = true
			return true // This build made the newest artifact.
		}
		return b.GetStatus() == deploymentpb.Status_STATUS_RUNNING || used[b.GetArtifactId()]
	}
}

// AppsWithSurplus lists at most limit apps, each in a workspace, for which Surplus returns
// something.
func (tx *Tx) AppsWithSurplus(keep, limit int) []*apppb.Ref {
	var list []*apppb.Ref
	for c := range tx.tables.counters.ascend(tx, primary, nil) {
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

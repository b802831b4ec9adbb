package state

import (
	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/internal/access"
)

func buildTable() *table[*deploymentpb.Build] {
	return historyTable[*deploymentpb.Build]("builds")
}

func artifactTable() *table[*deploymentpb.Artifact] {
	return &table[*deploymentpb.Artifact]{
		name: "artifacts",
		id:   func(k key, a *deploymentpb.Artifact) key { return k.str(a.GetId()) },
		indexes: []index[*deploymentpb.Artifact]{
			{
				name: "app",
				key: func(k key, a *deploymentpb.Artifact) key {
					return k.ref(a.GetApp()).time(a.GetCreatedAt())
				},
			},
			{name: "created", key: func(k key, a *deploymentpb.Artifact) key { return k.time(a.GetCreatedAt()) }},
		},
	}
}

// Build returns a build.
func (tx *Tx) Build(id string) *deploymentpb.Build {
	return tx.tables.builds.get(tx, key{}.str(id))
}

// Builds lists at most limit builds, newest first; limit 0 is no limit.
func (tx *Tx) Builds(ref *apppb.Ref, limit int) []*deploymentpb.Build {
	return first(newest(tx.tables.builds, tx, ref), limit, all)
}

// BuildsOf lists the builds that a job's attempt made.
func (tx *Tx) BuildsOf(fence *deploymentpb.Fence) []*deploymentpb.Build {
	return first(tx.tables.builds.ascend(tx, "fence", key{}.fence(fence)), 0, all)
}

// Artifact returns the artifact of a build.
func (tx *Tx) Artifact(id string) *deploymentpb.Artifact {
	return tx.tables.artifacts.get(tx, key{}.str(id))
}

// DeployableArtifact returns an artifact that the reader may deploy, or nil. job is the spec of the reader, if that is
// a job. Beside those of its workspace, a job gets the artifact that its submitter has chosen.
func (tx *Tx) DeployableArtifact(id string, job *jobpb.Spec) *deploymentpb.Artifact {
	if job.GetArtifactId() == id {
		inAllWorkspaces := &jobpb.Spec{Project: job.GetProject(), App: job.GetApp()}
		return tx.For(access.OfJob(inAllWorkspaces)).Artifact(id)
	}
	return tx.Artifact(id)
}

// Artifacts lists at most limit artifacts, newest first; limit 0 is no limit.
func (tx *Tx) Artifacts(ref *apppb.Ref, limit int) []*deploymentpb.Artifact {
	return first(newest(tx.tables.artifacts, tx, ref), limit, all)
}

// LatestArtifact returns the newest artifact of the app.
func (tx *Tx) LatestArtifact(ref *apppb.Ref) *deploymentpb.Artifact {
	for a := range newest(tx.tables.artifacts, tx, ref) {
		return a
	}
	return nil
}

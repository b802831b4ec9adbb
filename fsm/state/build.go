package state

import (
	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
)

func buildTable() *table[*deploymentpb.Build] {
	return historyTable[*deploymentpb.Build]("builds")
}

func artifactTable() *table[*deploymentpb.Artifact] {
	return &table[*deploymentpb.Artifact]{
		name: "artifacts",
		id:   func(k key, a *deploymentpb.Artifact) key { return k.str(a.GetId()) },
		indexes: []index[*deploymentpb.Artifact]{
			{name: "app", key: func(k key, a *deploymentpb.Artifact) key { return k.ref(a.GetApp()).time(a.GetCreatedAt()) }},
			{name: "created", key: func(k key, a *deploymentpb.Artifact) key { return k.time(a.GetCreatedAt()) }},
		},
	}
}

type buildQueries struct{ *reader }

// Build returns a build.
func (q buildQueries) Build(id string) *deploymentpb.Build {
	return q.tables.builds.get(q.reader, key{}.str(id))
}

// Builds lists at most limit builds, newest first; limit 0 is no limit.
func (q buildQueries) Builds(ref *apppb.Ref, limit int) []*deploymentpb.Build {
	return first(newest(q.tables.builds, q.reader, ref), limit, all)
}

// BuildsOf lists the builds that a job's attempt made.
func (q buildQueries) BuildsOf(fence *deploymentpb.Fence) []*deploymentpb.Build {
	return first(q.tables.builds.ascend(q.reader, "fence", key{}.fence(fence)), 0, all)
}

// Artifact returns the artifact of a build.
func (q buildQueries) Artifact(id string) *deploymentpb.Artifact {
	return q.tables.artifacts.get(q.reader, key{}.str(id))
}

// Artifacts lists at most limit artifacts, newest first; limit 0 is no limit.
func (q buildQueries) Artifacts(ref *apppb.Ref, limit int) []*deploymentpb.Artifact {
	return first(newest(q.tables.artifacts, q.reader, ref), limit, all)
}

// LatestArtifact returns the newest artifact of the app.
func (q buildQueries) LatestArtifact(ref *apppb.Ref) *deploymentpb.Artifact {
	for a := range newest(q.tables.artifacts, q.reader, ref) {
		return a
	}
	return nil
}

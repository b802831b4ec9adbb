package ui

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/actorpb"
	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
)

// entriesShown is how many of the newest entries of an app's timeline are never folded away.
const entriesShown = 3

// versionEntry is an entry of an app's timeline: a deployment, a release, or both if one job has made them.
type versionEntry struct {
	ID            string // of the record
	What, Version string
	At            *timestamppb.Timestamp
	By            *actorpb.Actor
	State         state
	Error         string
	Cause         string               // the line of a failed build's output that explains it
	JobID         string               // set for a failure that has led to no version
	Source        *deploymentpb.Source // nil if it is not known

	// Only the newest entry of a version has these.
	Serves, CanCompare, CanRelease, IsRollback bool

	deployment *deploymentpb.Deployment // nil if its record is too old
}

// timeline returns the deployments and releases of the app, and the attempts that did not get that far, newest first.
func (p *appPage) timeline(builds []*deploymentpb.Build, failed []*jobpb.Job) []*versionEntry {
	sources := map[string]*deploymentpb.Source{} // by the ID of the artifact
	for _, b := range builds {
		sources[b.GetArtifactId()] = b.GetSource()
	}
	entries := slices.Concat(p.entries(), failedBuilds(builds), failedStarts(p.App, failed))
	slices.SortStableFunc(entries, func(a, b *versionEntry) int { return a.At.AsTime().Compare(b.At.AsTime()) })
	slices.Reverse(entries)
	target := p.rollbackTarget()
	seen := map[string]bool{}
	for _, e := range entries {
		d := e.deployment
		if d == nil {
			continue
		}
		e.Source = sources[d.GetArtifactId()]
		if !seen[e.Version] {
			e.Serves = p.Serves(d)
			e.CanCompare = !e.Serves && p.Current() != 0
			e.CanRelease = !e.Serves && d.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED
			e.IsRollback = d == target
		}
		seen[e.Version] = true
	}
	return entries
}

// entries returns an entry for each deployment, and for each release that was not simply the end of a deployment.
func (p *appPage) entries() []*versionEntry {
	var entries []*versionEntry
	deployments := map[string]*deploymentpb.Deployment{}
	for _, d := range slices.Backward(p.Deployments) {
		deployments[d.GetId()] = d
		entries = append(entries, newVersionEntry(d, "Deployment", d.GetSequence(), d))
	}
	var serving uint64
	for _, r := range slices.Backward(p.Releases) {
		d := deployments[r.GetDeploymentId()]
		what := "Release of"
		if r.GetDeploymentSequence() < serving {
			what = "Rollback to"
		}
		succeeded := r.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED
		if succeeded {
			serving = r.GetDeploymentSequence()
		}
		job := r.GetFence().GetJobId()
		endsDeployment := succeeded && job != "" && job == d.GetFence().GetJobId()
		if !endsDeployment {
			entries = append(entries, newVersionEntry(r, what, r.GetDeploymentSequence(), d))
		}
	}
	return entries
}

func failedBuilds(builds []*deploymentpb.Build) (entries []*versionEntry) {
	for _, b := range builds {
		if b.GetStatus() != deploymentpb.Status_STATUS_FAILED {
			continue
		}
		e := newVersionEntry(b, "Build", 0, nil)
		e.JobID = b.GetFence().GetJobId()
		e.Source = b.GetSource()
		if at := strings.LastIndexByte(e.Error, '\n'); at >= 0 {
			e.Error, e.Cause = e.Error[:at], e.Error[at+1:]
		}
		entries = append(entries, e)
	}
	return entries
}

// failedStarts returns the jobs that would have deployed an app, but have failed before they came to any app, for example
// on a mistake in the project file.
func failedStarts(app *apppb.Ref, failed []*jobpb.Job) (entries []*versionEntry) {
	for _, job := range failed {
		spec := job.GetSpec()
		hasBegun := slices.ContainsFunc(job.GetStages(), func(s *jobpb.Stage) bool { return s.GetApp() != "" })
		isForApp := spec.GetApp() == "" || spec.GetApp() == app.GetApp()
		if spec.GetOperation() == jobpb.Operation_OPERATION_UP && isForApp && !hasBegun {
			entries = append(entries, &versionEntry{
				ID: job.GetId(), JobID: job.GetId(), What: "Deployment", At: job.GetCreatedAt(), By: job.GetActor(),
				State: jobState(job), Error: job.GetError(), Source: spec.GetSource(),
			})
		}
	}
	return entries
}

// datedRecord is a build, deployment or release, with when and by whom it was made.
type datedRecord interface {
	record
	GetId() string
	GetCreatedAt() *timestamppb.Timestamp
	GetActor() *actorpb.Actor
}

func newVersionEntry(r datedRecord, what string, sequence uint64, d *deploymentpb.Deployment) *versionEntry {
	return &versionEntry{
		ID:         r.GetId(),
		What:       what,
		Version:    version(sequence),
		At:         r.GetCreatedAt(),
		By:         r.GetActor(),
		State:      recordState(r),
		Error:      r.GetError(),
		deployment: d,
	}
}

// rollbackTarget returns the deployment that "waypoint rollback" would release, or nil.
func (p *appPage) rollbackTarget() *deploymentpb.Deployment {
	serving := p.Status.GetReleased()
	if serving.IsTask() {
		return nil
	}
	for _, d := range p.Deployments {
		wasReleased := slices.ContainsFunc(p.Releases, func(r *deploymentpb.Release) bool {
			return r.GetDeploymentId() == d.GetId() && r.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED
		})
		exists := d.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED
		if wasReleased && exists && d.GetSequence() < serving.GetSequence() {
			return d
		}
	}
	return nil
}

// foldEntries keeps the newest entries in sight, and those of the serving version and of the one before.
func foldEntries(newestFirst []*versionEntry) folded[*versionEntry] {
	var f folded[*versionEntry]
	for i, e := range newestFirst {
		f.add(e, i < entriesShown || e.Serves || e.IsRollback)
	}
	return f
}

package notify

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/jobpb"
	"waypoint/api/notifypb"
	"waypoint/api/projectpb"
	"waypoint/fsm/state"
)

const (
	jobPrefix = notifypb.TypeDeployment + "/job/"
	// jobsBack is how long after its end a job is still told.
	jobsBack = day
	// keepFailed is how long a success counts as one after a failure.
	keepFailed = 30 * day
)

// checkDeployments tells of each job that has failed to deploy, and of the first success after that. An alert has the
// end of its last job, so no job is told twice.
func (s *scan) checkDeployments() {
	from := s.now
	for _, t := range s.tx.NotifyTargets() {
		if at := t.GetCreatedAt().AsTime(); at.Before(from) {
			from = at
		}
	}
	from = later(from, s.now.Add(-jobsBack))
	jobs := slices.DeleteFunc(s.tx.Jobs(state.JobFilter{States: []jobpb.State{jobpb.State_STATE_FAILED, jobpb.State_STATE_SUCCEEDED}}),
		func(j *jobpb.Job) bool { return !deploys(j.GetSpec()) || j.GetEndedAt().AsTime().Before(from) })
	slices.SortFunc(jobs, func(a, b *jobpb.Job) int { return a.GetEndedAt().AsTime().Compare(b.GetEndedAt().AsTime()) })
	failing := map[string]*apppb.Ref{}
	for key, alert := range s.alerts {
		if strings.HasPrefix(key, jobPrefix) && s.open(key) {
			failing[key] = alert.GetEvent().GetApp()
		}
	}
	for _, job := range jobs {
		if job.GetState() == jobpb.State_STATE_FAILED {
			s.failed(job, failing)
		} else {
			s.succeeded(job, failing)
		}
	}
	for key, ref := range failing {
		if s.exists(ref) && s.now.Sub(s.alerts[key].GetEvent().GetAt().AsTime()) < keepFailed {
			s.streak(key, true)
		}
	}
}

func deploys(spec *jobpb.Spec) bool {
	switch spec.GetOperation() {
	case jobpb.Operation_OPERATION_UP, jobpb.Operation_OPERATION_DEPLOY, jobpb.Operation_OPERATION_RELEASE, jobpb.Operation_OPERATION_ROLLBACK:
		return true
	}
	return false
}

func (s *scan) exists(ref *apppb.Ref) bool {
	project := s.tx.Project(ref.GetProject())
	return project != nil && (ref.GetApp() == "" || slices.ContainsFunc(project.GetApps(), func(a *projectpb.App) bool { return a.GetName() == ref.GetApp() }))
}

// isNew reports whether a job has ended after the last one of an alert.
func (s *scan) isNew(job *jobpb.Job, key string) bool {
	return job.GetEndedAt().AsTime().After(s.alerts[key].GetEvent().GetAt().AsTime())
}

func (s *scan) failed(job *jobpb.Job, failing map[string]*apppb.Ref) {
	spec := job.GetSpec()
	ref := &apppb.Ref{Project: spec.GetProject(), App: spec.GetApp(), Workspace: spec.GetWorkspace()}
	for _, stage := range job.GetStages() {
		// The stage of a database has that database's name in place of an app's.
		if stage.GetState() == jobpb.StageState_STAGE_STATE_FAILED && spec.GetApp() == "" && stage.GetName() != "database" {
			ref.App = stage.GetApp()
		}
	}
	if !s.exists(ref) {
		return
	}
	key := keyOf(notifypb.TypeDeployment, "job", ref.GetProject(), ref.GetApp(), ref.GetWorkspace())
	if !s.isNew(job, key) {
		return
	}
	e := &notifypb.Event{
		Key: key, App: ref, Title: "Deployment of " + name(ref) + " failed", Detail: cause(job) + ": " + job.GetError(), Impact: s.serving(ref),
		Next: "waypoint job watch " + job.GetId(), Since: job.GetEndedAt(), At: job.GetEndedAt(),
	}
	if s.open(key) {
		e.Title, e.Since = e.GetTitle()+" again", s.alerts[key].GetEvent().GetSince()
	}
	if s.put(e, 0); s.open(key) {
		failing[key] = ref
	}
}

func (s *scan) succeeded(job *jobpb.Job, failing map[string]*apppb.Ref) {
	spec := job.GetSpec()
	for _, key := range slices.Sorted(maps.Keys(failing)) {
		ref := failing[key]
		if ref.GetProject() == spec.GetProject() && ref.GetWorkspace() == spec.GetWorkspace() && covers(job, ref.GetApp()) && s.isNew(job, key) {
			s.resolve(key, "Deployment of "+name(ref)+" succeeded after a failure", cause(job)+". "+s.serving(ref), job.GetEndedAt().AsTime())
			delete(failing, key)
		}
	}
}

// covers reports whether a job that has succeeded was about an app or, for the empty name, about the whole project.
// A job without an app has only those of its project file, and a rollback skips apps that have no earlier version.
func covers(job *jobpb.Job, app string) bool {
	if job.GetSpec().GetApp() != "" || app == "" {
		return job.GetSpec().GetApp() == app
	}
	return slices.ContainsFunc(job.GetStages(), func(stage *jobpb.Stage) bool {
		switch stage.GetName() {
		case "build", "release", "rollback":
			return stage.GetApp() == app && stage.GetState() == jobpb.StageState_STAGE_STATE_SUCCEEDED
		case "deploy": // It is skipped if the app has not changed.
			return stage.GetApp() == app
		}
		return false
	})
}

// cause describes a job: `"up" of commit 1a2b3c4 by Git webhook`.
func cause(job *jobpb.Job) string {
	text := fmt.Sprintf("%q", job.GetSpec().Verb())
	if commit := job.GetSpec().GetSource().GetCommit(); commit != "" {
		text += " of commit " + commit[:min(len(commit), 7)]
	}
	if actor := job.GetActor().Text(); actor != "" {
		text += " by " + actor
	}
	return text
}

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
	// jobsBack is how long after its end a job is still reported.
	jobsBack = day
	// keepFailed is how long after a failure the next success is still reported.
	keepFailed = 30 * day
)

// checkDeployments reports each job that has failed to deploy, and the first success after a failure. An alert
// records when its last job ended, so no job is reported twice.
func (s *scan) checkDeployments() {
	// Jobs that ended before the first target was added are not reported.
	from := s.now
	for _, t := range s.tx.NotifyTargets() {
		if at := t.GetCreatedAt().AsTime(); at.Before(from) {
			from = at
		}
	}
	from = later(from, s.now.Add(-jobsBack))
	ended := state.JobFilter{States: []jobpb.State{jobpb.State_STATE_FAILED, jobpb.State_STATE_SUCCEEDED}}
	jobs := slices.DeleteFunc(s.tx.Jobs(ended), func(j *jobpb.Job) bool {
		return !deploys(j.GetSpec()) || j.GetEndedAt().AsTime().Before(from)
	})
	slices.SortFunc(jobs, func(a, b *jobpb.Job) int { return a.GetEndedAt().AsTime().Compare(b.GetEndedAt().AsTime()) })
	failing := map[string]*apppb.Ref{}
	for key, alert := range s.alerts {
		if strings.HasPrefix(key, jobPrefix) && s.isOpen(key) {
			failing[key] = alert.GetEvent().GetApp()
		}
	}
	for _, job := range jobs {
		if job.GetState() == jobpb.State_STATE_FAILED {
			s.jobFailed(job, failing)
		} else {
			s.jobSucceeded(job, failing)
		}
	}
	for key, ref := range failing {
		failedAt := s.alerts[key].GetEvent().GetAt().AsTime()
		if s.exists(ref) && s.now.Sub(failedAt) < keepFailed {
			s.streak(key, true) // This keeps closeRest from forgetting the alert.
		}
	}
}

func deploys(spec *jobpb.Spec) bool {
	switch spec.GetOperation() {
	case jobpb.Operation_OPERATION_UP, jobpb.Operation_OPERATION_DEPLOY,
		jobpb.Operation_OPERATION_RELEASE, jobpb.Operation_OPERATION_ROLLBACK:
		return true
	}
	return false
}

func (s *scan) exists(ref *apppb.Ref) bool {
	project := s.tx.Project(ref.GetProject())
	if project == nil {
		return false
	}
	isApp := func(a *projectpb.App) bool { return a.GetName() == ref.GetApp() }
	return ref.GetApp() == "" || slices.ContainsFunc(project.GetApps(), isApp)
}

// isNew reports whether a job has ended after the last job that an alert has reported.
func (s *scan) isNew(job *jobpb.Job, key string) bool {
	return job.GetEndedAt().AsTime().After(s.alerts[key].GetEvent().GetAt().AsTime())
}

func (s *scan) jobFailed(job *jobpb.Job, failing map[string]*apppb.Ref) {
	spec := job.GetSpec()
	ref := &apppb.Ref{Project: spec.GetProject(), App: spec.GetApp(), Workspace: spec.GetWorkspace()}
	for _, stage := range job.GetStages() {
		// The stage of a database has that database's name in place of an app's.
		failedForApp := stage.GetState() == jobpb.StageState_STAGE_STATE_FAILED && stage.GetName() != "database"
		if failedForApp && spec.GetApp() == "" {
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
		Key:    key,
		App:    ref,
		Title:  "Deployment of " + appName(ref) + " failed",
		Detail: cause(job) + ": " + job.GetError(),
		Impact: s.serving(ref),
		Next:   "waypoint job watch " + job.GetId(),
		Since:  job.GetEndedAt(),
		At:     job.GetEndedAt(),
	}
	if s.isOpen(key) {
		e.Title += " again"
		e.Since = s.alerts[key].GetEvent().GetSince()
	}
	s.put(e, 0)
	if s.isOpen(key) { // It is not open if put has dropped the alert, because its group is full.
		failing[key] = ref
	}
}

func (s *scan) jobSucceeded(job *jobpb.Job, failing map[string]*apppb.Ref) {
	spec := job.GetSpec()
	for _, key := range slices.Sorted(maps.Keys(failing)) {
		ref := failing[key]
		sameWorkspace := ref.GetProject() == spec.GetProject() && ref.GetWorkspace() == spec.GetWorkspace()
		if sameWorkspace && covers(job, ref.GetApp()) && s.isNew(job, key) {
			title := "Deployment of " + appName(ref) + " succeeded after a failure"
			s.resolve(key, title, cause(job)+". "+s.serving(ref), job.GetEndedAt().AsTime())
			delete(failing, key)
		}
	}
}

// covers reports whether a job that has succeeded was about an app or, for the empty name, about the whole project.
// A job that names no app covers only the apps of its project file, and a rollback skips apps that have no
// earlier version.
func covers(job *jobpb.Job, app string) bool {
	if job.GetSpec().GetApp() != "" || app == "" {
		return job.GetSpec().GetApp() == app
	}
	return slices.ContainsFunc(job.GetStages(), func(stage *jobpb.Stage) bool {
		switch stage.GetName() {
		case "build", "release", "rollback":
			return stage.GetApp() == app && stage.GetState() == jobpb.StageState_STAGE_STATE_SUCCEEDED
		case "deploy": // This stage is skipped if the app has not changed, so any state counts.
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

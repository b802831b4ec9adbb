package problems

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/jobpb"
	"waypoint/api/notifypb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
	"waypoint/fsm/state"
	"waypoint/internal/shorten"
)

// JobFailed is the kind of problems that checkJobs finds.
const JobFailed Kind = "job-failed"

const (
	// failedFor is how long a failed job is a problem, unless a newer job of its app follows.
	failedFor = day
	// jobsChecked is how many of the newest jobs are looked at.
	jobsChecked = 100
	// maxError is how many bytes of the error of a job or a deployment are quoted.
	maxError = 300
)

func jobKey(ref *apppb.Ref) string {
	return keyOf(notifypb.TypeDeployment, "job", ref.GetProject(), ref.GetApp(), ref.GetWorkspace())
}

// checkJobs finds the failed jobs that were the last jobs of their apps.
func (s *scan) checkJobs() {
	newer := map[string][]*jobpb.Job{} // by project and workspace
	for _, job := range s.State.Jobs(state.JobFilter{Project: s.Only.GetProject(), Limit: jobsChecked}) {
		spec := job.GetSpec()
		if spec.BesideApps() || spec.SavesCheckpoint() {
			continue // The status of the job's volume or workspace says whether its result matters.
		}
		if spec.ChecksImages() || job.IsEmptyUpdate() {
			continue // The list of images has its result.
		}
		if spec.ServesFiles() || spec.ReadsCatalog() {
			continue // Its user has seen the result.
		}
		if spec.TestsRestore() {
			continue // The status of the backups has its result.
		}
		if spec.GetOperation() == jobpb.Operation_OPERATION_INIT || spec.GetRehearsal() || spec.OnlyRehearses() {
			continue // A check changes nothing, so it neither breaks an app nor mends one.
		}
		workspace := spec.GetProject() + "/" + spec.GetWorkspace()
		if job.GetState() == jobpb.State_STATE_FAILED && s.Now.Sub(job.GetEndedAt().AsTime()) < failedFor {
			p := OfFailedJob(s.State, job)
			ref := p.Subject.GetApp()
			isOutdated := slices.ContainsFunc(newer[workspace], func(next *jobpb.Job) bool {
				app := next.GetSpec().GetApp()
				destroysAll := app == "" && next.GetSpec().GetOperation() == jobpb.Operation_OPERATION_DESTROY
				return app == spec.GetApp() || destroysAll || Covers(next, ref.GetApp())
			})
			if !isOutdated && !s.isMadeGood(job) && s.selects(ref) && (ref == nil || Exists(s.State, ref)) {
				p.Cause = s.absence(hostConcerned(s.State, job))
				s.add(p)
			}
		}
		newer[workspace] = append(newer[workspace], job)
	}
}

// hostConcerned returns the host that a job of the cluster looks after by itself. It is "" for any other job.
func hostConcerned(tx *state.Tx, job *jobpb.Job) string {
	spec := job.GetSpec()
	if spec.GetOperation() == jobpb.Operation_OPERATION_SWARM && spec.GetLostMachine() == "" {
		return tx.Runner(job.GetRunnerId()).GetHost()
	}
	return spec.GetMachine().GetHost()
}

// isMadeGood reports whether a job has failed while its machine did, and that machine is in service again.
func (s *scan) isMadeGood(job *jobpb.Job) bool {
	m := s.cluster.MachineOf(hostConcerned(s.State, job))
	if m == nil || m.Row.GetDrain() != nil || m.SwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_NONE {
		return false
	}

	// A machine's engine finds the swarm some time after the machine has returned.
	recovered := m.Row.GetRecoveredAt().AsTime()
	if job.GetSpec().GetOperation() == jobpb.Operation_OPERATION_SWARM {
		recovered = recovered.Add(time.Minute)
	}
	return recovered.After(job.GetCreatedAt().AsTime())
}

// OfFailedJob describes a failed job. The problem raises no alert by lasting, because targets hear of every failed
// deployment, even if the next job has followed at once.
func OfFailedJob(tx *state.Tx, job *jobpb.Job) *Problem {
	spec := job.GetSpec()
	ref := &apppb.Ref{Project: spec.GetProject(), App: spec.GetApp(), Workspace: spec.GetWorkspace()}
	for _, stage := range job.GetStages() {
		// The stage of a database has that database's name in place of an app's.
		failedForApp := stage.GetState() == jobpb.StageState_STAGE_STATE_FAILED && stage.GetName() != "database"
		if failedForApp && spec.GetApp() == "" {
			ref.App = stage.GetApp()
		}
	}
	p := &Problem{
		Key:      jobKey(ref),
		Kind:     JobFailed,
		Subject:  named("job", job.GetId()),
		Severity: failure,
		Title:    "A job of " + cmp.Or(AppName(ref), "the cluster") + " failed",
		Detail:   DescribeJob(job) + ": " + shorten.Line(job.GetError(), maxError),
		Remedy:   "waypoint job watch " + job.GetId(),
		advice:   advise(inspect),
		Since:    job.GetEndedAt(),
		Hold:     Never,
	}
	if ref.GetProject() != "" {
		p.Subject.App = ref
	}
	if spec.ChangesVersion() {
		p.Title = "Deployment of " + AppName(ref) + " failed"
		p.Impact = Serving(tx, ref)
	}
	if job.IsWeeklyUpdate() {
		describeHeldBack(p, job)
	}
	return p
}

// describeHeldBack words the problem of a weekly update that has not installed some builds.
func describeHeldBack(p *Problem, job *jobpb.Job) {
	var held, installed []string
	var reason, lastLines string
	for _, stage := range job.GetStages() {
		app := stage.GetApp()
		switch name := stage.GetName(); {
		case name == jobpb.HoldBackStage:
			held = append(held, nameBuild(job, app))
			reason = cmp.Or(reason, stage.GetMessage())
			lastLines = cmp.Or(lastLines, job.StageOf(jobpb.OutputStage, app).GetMessage())
		case name == jobpb.PullStage && job.StageOf(jobpb.HoldBackStage, app) == nil:
			installed = append(installed, nameBuild(job, app))
		}
	}

	isCommitted := job.StageOf("commit", "").GetState() == jobpb.StageState_STAGE_STATE_SUCCEEDED
	if reason == "" || (len(installed) > 0 && !isCommitted) {
		return // The update has failed for another reason.
	}

	p.Title = "Weekly update of " + AppName(p.Subject.GetApp()) + " was held back"
	p.Detail = shorten.Line(strings.ReplaceAll(reason, jobpb.SkipChecksHint, ""), maxError)
	if lastLines != "" {
		p.Detail += ". Its last lines: " + endOf(lastLines, maxError)
	}
	p.Impact = "Not installed: " + strings.Join(held, ", ") + ". Nothing was changed."
	if len(installed) > 0 {
		p.Impact = "Not installed: " + strings.Join(held, ", ") + ". Installed: " + strings.Join(installed, ", ") + "."
	}
}

func nameBuild(job *jobpb.Job, app string) string {
	return cmp.Or(job.StageOf(jobpb.PullStage, app).GetMessage(), "the new image") + " for " + app
}

// endOf returns as many of the last lines of a text as fit into a limit, on one line.
func endOf(text string, limit int) (end string) {
	for _, line := range slices.Backward(strings.Split(strings.TrimSpace(text), "\n")) {
		line = shorten.Line(line, limit)
		if end != "" && len(line)+len(end) > limit {
			break
		}
		end = strings.TrimSuffix(line+" | "+end, " | ")
	}
	return end
}

// Exists reports whether a project exists, and has the app if ref names one.
func Exists(tx *state.Tx, ref *apppb.Ref) bool {
	project := tx.Project(ref.GetProject())
	if project == nil {
		return false
	}
	isApp := func(a *projectpb.App) bool { return a.GetName() == ref.GetApp() }
	return ref.GetApp() == "" || slices.ContainsFunc(project.GetApps(), isApp)
}

// Covers reports whether a job that has succeeded was about an app or, for the empty name, about the whole project.
// A job that names no app covers only the apps of its project file, and a rollback skips apps that have no
// earlier version.
func Covers(job *jobpb.Job, app string) bool {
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

// DescribeJob describes a job: `"up" of commit 1a2b3c4 by Git webhook`.
func DescribeJob(job *jobpb.Job) string {
	text := fmt.Sprintf("%q", job.GetSpec().Label())
	if commit := job.GetSpec().GetSource().GetCommit(); commit != "" {
		text += " of commit " + commit[:min(len(commit), 7)]
	}
	if actor := job.GetActor().Text(); actor != "" {
		text += " by " + actor
	}
	return text
}

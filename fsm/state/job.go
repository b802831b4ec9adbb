package state

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/internal/access"
)

func jobTable() *table[*jobpb.Job] {
	return &table[*jobpb.Job]{
		name: "jobs",
		id:   func(k key, j *jobpb.Job) key { return k.str(j.GetId()) },
		indexes: []index[*jobpb.Job]{
			{name: "created", key: func(k key, j *jobpb.Job) key { return k.time(j.GetCreatedAt()).str(j.GetId()) }},
			{name: "project", key: func(k key, j *jobpb.Job) key { return k.str(j.GetSpec().GetProject()) }},
			{name: "active", key: func(k key, j *jobpb.Job) key {
				if JobEnded(j) {
					return nil
				}
				return k.num(uint64(j.GetState())).time(j.GetCreatedAt())
			}},
			{name: "ended", key: func(k key, j *jobpb.Job) key {
				if !JobEnded(j) {
					return nil
				}
				return k.time(j.GetEndedAt())
			}},
			{name: "operation", key: func(k key, j *jobpb.Job) key {
				if JobEnded(j) || !Exclusive(j.GetSpec()) {
					return nil
				}
				return k.operation(j.GetSpec(), j.GetState()).time(j.GetCreatedAt())
			}},
			{name: "working", key: func(k key, j *jobpb.Job) key {
				if j.GetState() != jobpb.State_STATE_RUNNING {
					return nil
				}
				return k.str(j.GetRunnerId())
			}},
		},
	}
}

func outputTable() *table[*jobpb.Output] {
	return &table[*jobpb.Output]{
		name: "outputs",
		id:   func(k key, o *jobpb.Output) key { return k.str(o.GetJobId()) },
	}
}

// JobVariableAAD returns the associated data that a job's value for a variable of the project
// file is sealed with.
func JobVariableAAD(job, name string) []byte { return []byte("job-variable/" + job + "/" + name) }

// JobOutputAAD returns the associated data that the tokens in the output of a job are sealed with.
func JobOutputAAD(id string) []byte { return []byte("job-output/" + id) }

// JobCredentialAAD returns the associated data that the secret of an attempt's credential is sealed with.
func JobCredentialAAD(job string) []byte { return []byte("job-credential/" + job) }

// JobEnded reports whether a job is in a state that it never leaves.
func JobEnded(j *jobpb.Job) bool { return endState(j.GetState()) }

func endState(s jobpb.State) bool {
	return s == jobpb.State_STATE_SUCCEEDED || s == jobpb.State_STATE_FAILED || s == jobpb.State_STATE_CANCELED
}

// Exclusive reports whether a job needs its app in its workspace, or all apps of its
// project there, for itself. Jobs about the swarm have no project, so they exclude each other.
func Exclusive(spec *jobpb.Spec) bool {
	return spec.GetOperation() != jobpb.Operation_OPERATION_NOOP
}

func (k key) operation(spec *jobpb.Spec, state jobpb.State) key {
	return k.str(spec.GetProject()).str(spec.GetWorkspace()).num(uint64(state))
}

// excludes reports whether two jobs of one project and workspace have an app or a volume in common.
func excludes(a, b *jobpb.Spec) bool {
	if a.BesideApps() || b.BesideApps() {
		return a.AboutVolume() && b.AboutVolume() && a.GetVolume() == b.GetVolume()
	}
	return a.GetApp() == "" || b.GetApp() == "" || a.GetApp() == b.GetApp()
}

// JobFilter selects jobs. Unset fields match all.
type JobFilter struct {
	Project   string
	App       string // also jobs for all apps of its project
	Workspace string
	States    []jobpb.State // any of them
	RunnerID  string        // the runner that has it or last had it
	Limit     int           // newest first; 0: no limit
}

func (f JobFilter) matches(j *jobpb.Job) bool {
	spec := j.GetSpec()
	ref := &apppb.Ref{Project: f.Project, App: f.App, Workspace: f.Workspace}
	app := &apppb.Ref{Project: spec.GetProject(), App: spec.GetApp(), Workspace: spec.GetWorkspace()}
	if app.GetApp() == "" && worksOn(j, f.App) {
		app.App = f.App
	}
	return matches(ref, app) &&
		(len(f.States) == 0 || slices.Contains(f.States, j.GetState())) &&
		(f.RunnerID == "" || f.RunnerID == j.GetRunnerId())
}

// worksOn reports whether a job for a whole project concerns an app: it has a stage for it, or may still get one.
func worksOn(j *jobpb.Job, app string) bool {
	named := func(s *jobpb.Stage) bool { return s.GetApp() != "" }
	return !JobEnded(j) || !slices.ContainsFunc(j.GetStages(), named) ||
		slices.ContainsFunc(j.GetStages(), func(s *jobpb.Stage) bool { return s.GetApp() == app })
}

// activeOnly reports whether no ended job can match.
func (f JobFilter) activeOnly() bool {
	return len(f.States) > 0 && !slices.ContainsFunc(f.States, endState)
}

type jobQueries struct{ *reader }

// Job returns a job.
func (q jobQueries) Job(id string) *jobpb.Job {
	return q.tables.jobs.get(q.reader, key{}.str(id))
}

// Jobs lists the jobs that match the filter, newest first.
func (q jobQueries) Jobs(filter JobFilter) []*jobpb.Job {
	if !filter.activeOnly() {
		return first(q.tables.jobs.descend(q.reader, "created", nil), filter.Limit, filter.matches)
	}
	// Skip ended jobs, so that their changes do not wake a watcher.
	var list []*jobpb.Job
	states := slices.Compact(slices.Sorted(slices.Values(filter.States)))
	for _, state := range states {
		list = append(list, first(q.tables.jobs.descend(q.reader, "active", key{}.num(uint64(state))), filter.Limit, filter.matches)...)
	}
	slices.SortFunc(list, func(a, b *jobpb.Job) int {
		return cmp.Or(
			b.GetCreatedAt().AsTime().Compare(a.GetCreatedAt().AsTime()),
			strings.Compare(b.GetId(), a.GetId()),
		)
	})
	if filter.Limit > 0 && len(list) > filter.Limit {
		list = list[:filter.Limit]
	}
	return list
}

// QueuedJobs yields the jobs that wait for a runner, oldest first. It reads no
// further than the caller iterates.
func (q jobQueries) QueuedJobs() iter.Seq[*jobpb.Job] {
	return q.tables.jobs.ascend(q.reader, "active", key{}.num(uint64(jobpb.State_STATE_QUEUED)))
}

// Operations yields the jobs in the state, queued or running, that exclude one with
// the spec, oldest first.
func (q jobQueries) Operations(spec *jobpb.Spec, state jobpb.State) iter.Seq[*jobpb.Job] {
	return func(more func(*jobpb.Job) bool) {
		if !Exclusive(spec) {
			return
		}
		for j := range q.tables.jobs.ascend(q.reader, "operation", key{}.operation(spec, state)) {
			if excludes(spec, j.GetSpec()) && !more(j) {
				return
			}
		}
	}
}

// RestoresHere reports whether a runner of a user, which otherwise takes only jobs that name it, may take this one: it
// follows a runner that was lost on the same host, and the user may change the app.
func (q jobQueries) RestoresHere(runner *runnerpb.Runner, job *jobpb.Job) bool {
	lost := job.GetSpec().GetLost()
	return lost != nil && runner.GetLocal() && lost.GetHost() == runner.GetHost() &&
		access.OfToken(tokenQueries(q).Token(runner.GetTokenId())).Covers(access.OfJob(job.GetSpec()))
}

// maxUnstarted is how many attempts of a job are free if their runners do not start them.
const maxUnstarted = 10

// MayReassign reports whether a running job goes back to the queue, whatever its policy, if its runner turns out not to have
// started it. That is for jobs which another runner could take, from node protocol 4 on.
func (q jobQueries) MayReassign(job *jobpb.Job) bool {
	return metaQueries(q).Meta().NodeVersion >= 4 && job.GetSpec().GetTarget().GetRunnerId() == "" &&
		len(job.GetStages()) == 0 && job.GetUnstartedAttempts() < maxUnstarted
}

// JobOutput returns the final output of an ended job.
func (q jobQueries) JobOutput(id string) *jobpb.Output {
	return q.tables.outputs.get(q.reader, key{}.str(id))
}

// JobsOfProject lists the project's jobs in no particular order.
func (q jobQueries) JobsOfProject(project string) []*jobpb.Job {
	return slices.Collect(q.tables.jobs.ascend(q.reader, "project", key{}.str(project)))
}

// JobsWorkedOn lists the running jobs of a runner.
func (q jobQueries) JobsWorkedOn(runnerID string) []*jobpb.Job {
	return slices.Collect(q.tables.jobs.ascend(q.reader, "working", key{}.str(runnerID)))
}

// JobsEndedBeyond lists at most limit ended jobs that are older than the keep
// newest ended ones.
func (q jobQueries) JobsEndedBeyond(keep, limit int) []*jobpb.Job {
	var list []*jobpb.Job
	skipped := 0
	for j := range q.tables.jobs.descend(q.reader, "ended", nil) {
		switch {
		case skipped < keep:
			skipped++
		case len(list) < limit:
			list = append(list, j)
		default:
			return list
		}
	}
	return list
}

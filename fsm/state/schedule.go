package state

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/schedulepb"
)

const (
	// maxInstanceRuns is how many runs an instance has at a time. Users and health checks need exec sessions too.
	maxInstanceRuns = 8
	// runLate is how long a run may wait for an instance before that needs attention.
	runLate = time.Minute
)

// scheduleTables are those of schedules and their runs.
type scheduleTables struct {
	schedules *table[*schedulepb.Schedule]
	runs      *table[*schedulepb.Run]
}

func newScheduleTables() scheduleTables {
	return scheduleTables{
		schedules: &table[*schedulepb.Schedule]{
			name: "schedules",
			id:   func(k key, s *schedulepb.Schedule) key { return k.ref(s.GetApp()).str(s.GetSpec().GetName()) },
		},
		runs: &table[*schedulepb.Run]{
			name: "schedule_runs",
			id:   func(k key, r *schedulepb.Run) key { return k.str(r.GetId()) },
			indexes: []index[*schedulepb.Run]{
				{name: "app", key: func(k key, r *schedulepb.Run) key { return k.ref(r.GetApp()).str(r.GetName()).num(r.GetSequence()) }},
				{name: "active", key: func(k key, r *schedulepb.Run) key {
					if !r.GetState().Active() {
						return nil
					}
					return k.ref(r.GetApp()).str(r.GetName()).num(r.GetSequence())
				}},
			},
		},
	}
}

type scheduleQueries struct{ *reader }

// Schedule returns a schedule of the deployment that serves an app in a workspace.
func (q scheduleQueries) Schedule(ref *apppb.Ref, name string) *schedulepb.Schedule {
	return q.tables.schedules.get(q.reader, key{}.ref(ref).str(name))
}

// Schedules lists schedules by app and name.
func (q scheduleQueries) Schedules(ref *apppb.Ref) []*schedulepb.Schedule {
	return first(q.tables.schedules.ascend(q.reader, primary, refPrefix(ref)), 0, func(s *schedulepb.Schedule) bool { return matches(ref, s.GetApp()) })
}

// ScheduleRun returns a run.
func (q scheduleQueries) ScheduleRun(id string) *schedulepb.Run {
	return q.tables.runs.get(q.reader, key{}.str(id))
}

// ScheduleRuns lists the runs of a schedule, newest first.
func (q scheduleQueries) ScheduleRuns(ref *apppb.Ref, name string) []*schedulepb.Run {
	return slices.Collect(q.tables.runs.descend(q.reader, "app", key{}.ref(ref).str(name)))
}

// AppRuns lists the runs of all schedules that apps have or had.
func (q scheduleQueries) AppRuns(ref *apppb.Ref) []*schedulepb.Run {
	return first(q.tables.runs.descend(q.reader, "app", refPrefix(ref)), 0, func(r *schedulepb.Run) bool { return matches(ref, r.GetApp()) })
}

// ActiveRuns lists the runs that wait or run, those of a schedule oldest first. An empty name matches all.
func (q scheduleQueries) ActiveRuns(ref *apppb.Ref, name string) []*schedulepb.Run {
	return first(q.tables.runs.ascend(q.reader, "active", refPrefix(ref)), 0, func(r *schedulepb.Run) bool {
		return matches(ref, r.GetApp()) && (name == "" || r.GetName() == name)
	})
}

// RunAhead returns a run that must end before a pending one may start, or nil.
func (q scheduleQueries) RunAhead(run *schedulepb.Run) *schedulepb.Run {
	if q.Schedule(run.GetApp(), run.GetName()).GetSpec().GetOverlap() == deploymentpb.Overlap_OVERLAP_ALLOW {
		return nil
	}
	for _, other := range q.ActiveRuns(run.GetApp(), run.GetName()) {
		if other.GetState() == schedulepb.State_STATE_RUNNING {
			return other
		}
	}
	return nil
}

// RunInstances returns the instances in which a pending run may start now, the best first, or else why there is none.
// One that is not ready will do, since the command may be what mends it, but one that is starting may lack its files.
func (q scheduleQueries) RunInstances(run *schedulepb.Run) (list []*deploymentpb.Instance, obstacle string) {
	if ahead := q.RunAhead(run); ahead != nil {
		return nil, fmt.Sprintf("run %d has not ended", ahead.GetSequence())
	}
	serving := releaseQueries(q).ServingDeployment(run.GetApp())
	if serving == nil {
		return nil, "no version serves the app"
	}
	load := map[string]int{}
	for _, other := range q.ActiveRuns(run.GetApp(), "") {
		load[other.GetInstanceId()]++
	}
	obstacle = fmt.Sprintf("no instance of v%d is running", serving.GetSequence())
	for _, i := range instanceQueries(q).InstancesOfDeployment(serving.GetId()) {
		switch {
		case i.GetState() != deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED || i.GetPhase() <= deploymentpb.Phase_PHASE_STARTING:
		case load[i.GetId()] >= maxInstanceRuns:
			obstacle = fmt.Sprintf("each instance of v%d has %d runs", serving.GetSequence(), maxInstanceRuns)
		default:
			list = append(list, i)
		}
	}
	if len(list) == 0 {
		return nil, obstacle
	}
	spread := func(i *deploymentpb.Instance) uint32 { return crc32.ChecksumIEEE([]byte(i.GetId() + run.GetId())) }
	slices.SortStableFunc(list, func(a, b *deploymentpb.Instance) int {
		return cmp.Or(cmp.Compare(a.GetPhase(), b.GetPhase()), cmp.Compare(load[a.GetId()], load[b.GetId()]), cmp.Compare(spread(a), spread(b)))
	})
	return list, ""
}

// LastResult returns the newest run of a schedule that has succeeded or needs attention, or nil.
func (q scheduleQueries) LastResult(s *schedulepb.Schedule) *schedulepb.Run {
	for run := range q.tables.runs.descend(q.reader, "app", key{}.ref(s.GetApp()).str(s.GetSpec().GetName())) {
		if run.GetCreatedAt().AsTime().Before(s.GetCreatedAt().AsTime()) {
			break // of an earlier schedule with this name
		}
		if run.GetState() == schedulepb.State_STATE_SUCCEEDED || run.GetState().Failure() {
			return run
		}
	}
	return nil
}

// ScheduleProblem says why a schedule needs attention, or returns "".
func (q scheduleQueries) ScheduleProblem(s *schedulepb.Schedule, now time.Time) string {
	for _, run := range q.ActiveRuns(s.GetApp(), s.GetSpec().GetName()) {
		if run.GetState() == schedulepb.State_STATE_PENDING && now.Sub(run.GetCreatedAt().AsTime()) > runLate && q.RunAhead(run) == nil {
			if _, obstacle := q.RunInstances(run); obstacle != "" {
				return fmt.Sprintf("run %d cannot start: %s", run.GetSequence(), obstacle)
			}
		}
	}
	if last := q.LastResult(s); last.GetState().Failure() {
		return last.Summary()
	}
	return ""
}

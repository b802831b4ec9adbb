package jobs

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/fsm/state"
)

const waitingForFirewalls = `waiting for the firewalls of all machines to keep its apps offline: see "waypoint machine list"`

// Waiting tells users what a queued job is waiting for. It is empty for a job that
// is not queued or is about to be assigned.
func Waiting(tx *state.Tx, job *jobpb.Job) string {
	if job.GetState() != jobpb.State_STATE_QUEUED {
		return ""
	}
	for other := range tx.Blocking(job.GetSpec()) {
		return waitingForJob(tx, other)
	}
	if reason := waitingForRunner(tx, job); reason != "" {
		return reason
	}
	for older := range tx.Operations(job.GetSpec(), jobpb.State_STATE_QUEUED) {
		if older.GetId() == job.GetId() {
			break
		}
		if waitingForRunner(tx, older) == "" {
			return waitingForJob(tx, older)
		}
	}
	return ""
}

// waitingForJob names the job that has to end first and who started it.
func waitingForJob(tx *state.Tx, job *jobpb.Job) string {
	operation := strings.TrimPrefix(job.GetSpec().GetOperation().String(), "OPERATION_")
	what := strings.ReplaceAll(strings.ToLower(operation), "_", " ")
	if app := job.GetSpec().GetApp(); app != "" {
		what += " " + app
	}
	if host := job.GetSpec().GetMachine().GetHost(); host != "" {
		what += " " + host
	}
	if who := tx.Token(job.GetCreatedBy()).GetSubject(); who != "" {
		what += ", started by " + who
	}
	runnerID := cmp.Or(job.GetRunnerId(), job.GetSpec().GetTarget().GetRunnerId())
	if runner := tx.Runner(runnerID); runner.GetLocal() {
		what += " on " + runner.GetHost()
	}
	return fmt.Sprintf("waiting for job %s to end (%s)", job.GetId(), what)
}

// waitingForRunner says what kind of runner a job lacks. It returns "" if a runner is free for the job.
func waitingForRunner(tx *state.Tx, job *jobpb.Job) string {
	target := job.GetSpec().GetTarget()
	if id := target.GetRunnerId(); id != "" {
		return waitingForNamedRunner(tx, id, job)
	}
	attached := slices.DeleteFunc(tx.Runners(), func(r *runnerpb.Runner) bool {
		return r.GetState() != runnerpb.State_STATE_ATTACHED || r.GetLocal()
	})
	if len(attached) == 0 {
		return "waiting for a runner to connect"
	}
	attached = slices.DeleteFunc(attached, func(r *runnerpb.Runner) bool { return !onHost(r, target) })
	if len(attached) == 0 {
		return fmt.Sprintf("waiting for a runner on host %s to connect", target.GetHost())
	}
	attached = slices.DeleteFunc(attached, func(r *runnerpb.Runner) bool { return !hasLabels(r, target) })
	if len(attached) == 0 {
		return fmt.Sprintf("waiting for a runner with %s to connect", labelText(target.GetLabels()))
	}
	attached = slices.DeleteFunc(attached, func(r *runnerpb.Runner) bool { return !inSwarm(r, job.GetSpec()) })
	if len(attached) == 0 {
		return "waiting for a runner whose Docker engine is a manager of the swarm: see \"waypoint runner list\""
	}
	attached = slices.DeleteFunc(attached, func(r *runnerpb.Runner) bool {
		return !state.Understands(r, job.GetSpec())
	})
	if len(attached) == 0 {
		return fmt.Sprintf(`waiting for a runner of release %s or newer: see "waypoint runner list"`,
			state.FirstRelease(job.GetSpec()))
	}
	attached = slices.DeleteFunc(attached, func(r *runnerpb.Runner) bool { return !tx.Confines(r, job.GetSpec()) })
	if len(attached) == 0 {
		return `waiting for a runner of release 0.3 or newer, which previews need: see "waypoint runner list"`
	}
	if !job.GetSpec().NeedsSlot() {
		return ""
	}
	attached = slices.DeleteFunc(attached, func(r *runnerpb.Runner) bool { return tx.AwaitsOfflineRules(r, job.GetSpec()) })
	if len(attached) == 0 {
		return waitingForFirewalls
	}
	enforces := func(r *runnerpb.Runner) bool { return tx.Enforces(r, job) }
	if candidates := (capacity{tx: tx, runners: attached}).candidates(job); !slices.ContainsFunc(candidates, enforces) {
		return waitingForUpgrade(candidates[0])
	}
	attached = slices.DeleteFunc(attached, func(r *runnerpb.Runner) bool { return !enforces(r) })
	capable := slices.Clone(attached)
	attached = slices.DeleteFunc(attached, func(r *runnerpb.Runner) bool { return heldByDrain(tx, r, job, capable) })
	if len(attached) == 0 {
		return fmt.Sprintf(`waiting for machine %s, which is drained: see "waypoint machine list"`,
			capable[0].GetHost())
	}
	return waitingForSlot(tx, attached, job)
}

// waitingForSlot says why none of the runners has a slot for a job. It returns "" if one has.
func waitingForSlot(tx *state.Tx, runners []*runnerpb.Runner, job *jobpb.Job) string {
	hasReserved := false
	for _, r := range runners {
		free := state.FreeSlots(tx, r, job.GetSpec())
		if free > reservedSlots(tx, r, job) {
			return ""
		}
		hasReserved = hasReserved || free > 0
	}
	switch {
	case hasReserved:
		return "waiting for a free runner: a preview does not take a runner's last slot"
	case len(runners) == 1:
		return fmt.Sprintf("waiting for runner %s, which is busy", runners[0].GetName())
	}
	return fmt.Sprintf("waiting for a free runner: all %d are busy", len(runners))
}

func waitingForNamedRunner(tx *state.Tx, id string, job *jobpb.Job) string {
	runner := tx.Runner(id)
	switch {
	case runner == nil || runner.GetState() != runnerpb.State_STATE_ATTACHED:
		return fmt.Sprintf("waiting for runner %s to connect", id)
	case !tx.Enforces(runner, job):
		return waitingForUpgrade(runner)
	case tx.AwaitsOfflineRules(runner, job.GetSpec()):
		return waitingForFirewalls
	case job.GetSpec().IsStep():
		return ""
	}
	return waitingForSlot(tx, []*runnerpb.Runner{runner}, job)
}

func waitingForUpgrade(runner *runnerpb.Runner) string {
	return "waiting for a runner of release 0.4 or newer, which confines the jobs of previews and limited tokens: " +
		"upgrade runner " + runner.GetName()
}

func labelText(labels map[string]string) string {
	var text []string
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		text = append(text, name+"="+labels[name])
	}
	return "label " + strings.Join(text, ", ")
}

package ui

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/volumepb"
)

const (
	// failedFor is how long a failed job stays on the start page, unless a newer job of its app follows.
	failedFor = 24 * time.Hour
	// noticesUnfolded is how many notices the start page shows without a click.
	noticesUnfolded = 6
)

// attention is what somebody should look at: the causes, and the symptoms that no cause explains.
type attention struct {
	Causes  deploymentpb.Causes
	notices []notice
}

// notice is a symptom.
type notice struct {
	state
	What, Why, Path string
}

// shortList is the beginning of a list, and the rest.
type shortList[T any] struct{ First, Rest []T }

func newShortList[T any](all []T, limit int) shortList[T] {
	n := min(len(all), limit)
	return shortList[T]{First: all[:n], Rest: all[n:]}
}

// Notices returns the symptoms, with the failures first.
func (a *attention) Notices() shortList[notice] {
	return newShortList(moveToFront(a.notices, notice.isFailure), noticesUnfolded)
}

func (n notice) isFailure() bool { return n.Kind == "failure" }

// headline answers whether everything is all right.
func (a *attention) headline() state {
	words := "One thing needs attention"
	if n := len(a.Causes) + len(a.notices); n > 1 {
		words = fmt.Sprintf("%d things need attention", n)
	}
	switch {
	case slices.ContainsFunc(a.Causes, (*deploymentpb.Cause).Down):
		return failure("Something is down")
	case slices.ContainsFunc(a.notices, notice.isFailure):
		return failure(words)
	case len(a.notices) > 0:
		return warning(words)
	case len(a.Causes) == 1:
		return warning("Everything runs, without machine " + a.Causes[0].GetMachine())
	case len(a.Causes) > 1:
		return warning(fmt.Sprintf("Everything runs, without %d machines", len(a.Causes)))
	}
	return usual("Everything is all right")
}

func (a *attention) add(s state, what, path string) {
	a.notices = append(a.notices, notice{state: s, What: what, Why: s.Word, Path: path})
}

// addMachines adds at most one notice for each machine and its server.
func (a *attention) addMachines(machines []*machinepb.Status, servers []*clusterpb.Member) {
	covered := map[string]bool{} // by the name of the server
	for _, status := range machines {
		name := status.GetMachine().GetName()
		problems := status.GetProblems()
		if len(problems) > 0 && !hasCause(a.Causes, name) && !isOnlyLocalServer(status) {
			a.add(warning(strings.Join(problems, "; ")), "Machine "+name, machinePath(name))
			covered[status.GetMachine().GetServer()] = true
		}
	}
	for _, member := range servers {
		name := member.GetNode().GetName()
		if s := memberState(member); s.needsAttention() && !covered[name] && !a.Causes.ExplainServer(name) {
			a.add(s, "Server "+name, "/cluster")
		}
	}
}

func (a *attention) addApp(app *deploymentpb.AppStatus) {
	ref := app.GetApp()
	if s := appState(app); s.needsAttention() && !a.Causes.Explain("app", ref) {
		a.add(s, appName(ref), appPath(ref))
	}
	for _, why := range app.GetWarnings() {
		// Each app that uses a volume repeats the volume's problem, which addVolume adds once.
		if !strings.HasPrefix(why, "volume ") && !a.Causes.ExplainWarning(ref, why) {
			a.add(warning(why), appName(ref), warningPath(ref, why))
		}
	}
}

func (a *attention) addDatabase(status *databasepb.Status) {
	ref := status.GetDatabase().GetApp()
	if s := databaseState(status); s.needsAttention() && !a.Causes.Explain("database", ref) {
		a.add(s, "Database "+appName(ref), partPath("database", ref))
	}
	if alarm := status.GetBackupAlarm(); alarm != "" {
		a.add(warning(alarm), "Database "+appName(ref), partPath("database", ref))
	}
}

func (a *attention) addVolume(v *volumepb.Volume) {
	ref := refOfVolume(v)
	why := "volume " + ref.GetApp() + ": " + v.GetProblem()
	if v.GetProblem() != "" && !a.Causes.ExplainWarning(ref, why) {
		a.add(warning(v.GetProblem()), "Volume "+appName(ref), partPath("volume", ref))
	}
}

// addJobs adds the failed jobs that were the last jobs of their apps.
func (a *attention) addJobs(v *view, newestFirst []*jobpb.Job) {
	seen := map[string]bool{}
	for _, job := range newestFirst {
		spec := job.GetSpec()
		app := fmt.Sprintf("%s/%s/%s", spec.GetProject(), spec.GetApp(), spec.GetWorkspace())
		if spec.BesideApps() && job.GetEndedAt() != nil {
			continue // The status of the job's volume says whether its result matters.
		}
		if spec.GetOperation() == jobpb.Operation_OPERATION_INIT {
			continue // A check changes nothing, so it neither breaks an app nor mends one.
		}
		failedRecently := job.GetState() == jobpb.State_STATE_FAILED && v.now.Sub(job.GetEndedAt().AsTime()) < failedFor
		if failedRecently && !seen[app] {
			why := "failed " + ago(v, job.GetEndedAt()) + ": " + firstLine(job.GetError())
			a.add(failure(why), jobTitle(job), "/jobs/"+job.GetId())
		}
		seen[app] = true
	}
}

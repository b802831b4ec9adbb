package notify

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/notifypb"
	"waypoint/internal/amount"
)

// An app is restarting again and again if it has manyRestarts within restartWindow that nobody has asked for.
const (
	manyRestarts  = 3
	restartWindow = 10 * time.Minute
)

// restarts tracks the restarts of the app in one instance.
type restarts struct {
	starts uint32      // the instance's child_starts at the last scan
	wakes  uint32      // how many of those starts have followed a sleep
	times  []time.Time // when the latest restarts were noticed
}

// appName returns "shop/web" or "shop/web (staging)".
func appName(ref *apppb.Ref) string {
	text := ref.GetProject()
	if ref.GetApp() != "" {
		text += "/" + ref.GetApp()
	}
	if w := ref.GetWorkspace(); w != "" && w != "default" {
		text += " (" + w + ")"
	}
	return text
}

// commandLine returns a command line with the flags that select an app.
func commandLine(words string, ref *apppb.Ref) string {
	text := "waypoint " + words + " -project=" + ref.GetProject()
	if ref.GetApp() != "" {
		text += " -app=" + ref.GetApp()
	}
	if w := ref.GetWorkspace(); w != "" && w != "default" {
		text += " -workspace=" + w
	}
	return text
}

func appKey(eventType string, ref *apppb.Ref, what string) string {
	return keyOf(eventType, ref.GetProject(), ref.GetApp(), ref.GetWorkspace(), what)
}

func attached(i *deploymentpb.Instance) bool {
	return i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
}

func countReady(instances []*deploymentpb.Instance) (n int) {
	for _, i := range instances {
		if attached(i) && i.GetPhase() == deploymentpb.Phase_PHASE_READY {
			n++
		}
	}
	return n
}

// sleeps reports whether a deployment is asleep, and has an instance that can be woken.
func sleeps(d *deploymentpb.Deployment, instances []*deploymentpb.Instance) bool {
	return d.IsAsleep() && slices.ContainsFunc(instances, attached)
}

// serving returns a sentence about what still works of an app, or of a project.
func (s *scan) serving(ref *apppb.Ref) string {
	if ref.GetApp() == "" {
		return "See what serves with: " + commandLine("status", ref)
	}
	d := s.tx.ServingDeployment(ref)
	switch {
	case d == nil:
		return "No version is released."
	case !d.GetEntrypoint():
		return fmt.Sprintf("v%d is released.", d.GetSequence())
	case sleeps(d, s.tx.InstancesOfDeployment(d.GetId())):
		return fmt.Sprintf("v%d is released, and asleep.", d.GetSequence())
	}
	ready := countReady(s.tx.InstancesOfDeployment(d.GetId()))
	wanted := amount.Count(d.GetInstances(), "instance")
	return fmt.Sprintf("v%d is released, with %d of %s ready.", d.GetSequence(), ready, wanted)
}

// checkApps checks the deployments that serve. It skips deployments without the entrypoint, whose instances
// are not known.
func (s *scan) checkApps() {
	next := map[string]restarts{}
	for _, project := range s.tx.Projects() {
		for _, counters := range s.tx.ProjectCounters(project.GetName()) {
			d := s.tx.ServingDeployment(counters.GetApp())
			if !d.GetEntrypoint() || d.GetInstances() == 0 || d.GetDatabase() {
				continue
			}
			instances := s.tx.InstancesOfDeployment(d.GetId())
			for _, i := range instances {
				next[i.GetId()] = s.countRestarts(i)
			}
			s.checkDown(d, instances)
			s.checkRestarts(d, instances, next)
		}
	}
	s.restarts = next
}

func (s *scan) checkDown(d *deploymentpb.Deployment, instances []*deploymentpb.Instance) {
	ref := d.GetApp()
	key := appKey(notifypb.TypeApp, ref, "down")
	switch {
	case countReady(instances) > 0, sleeps(d, instances):
		s.reportHealthy(key, appName(ref)+" is up again", s.serving(ref))
		return
	case s.tx.Site(ref).Status().GetMaintenanceSince() != nil:
		s.reportUnknown(key)
		return
	}
	hold := grace
	newest := s.tx.Deployments(ref, false, 1)[0]
	if newest.GetStatus() == deploymentpb.Status_STATUS_RUNNING {
		hold = slowGrace // A deployment is in progress, and may have stopped the app for its successor.
	}
	if s.tx.StartsAfterSleep(d) {
		hold = slowGrace // Its instances have their time to start.
	}
	s.reportSymptom(awaitedBy("app", ref), hold, &notifypb.Event{
		Key:    key,
		App:    ref,
		Title:  appName(ref) + " is down",
		Detail: whyNotReady(instances),
		Impact: s.serving(ref) + " Its logs, configuration and deployments are available.",
		Next:   commandLine("instance list -all", ref),
	})
}

// whyNotReady describes the instance that has changed last.
func whyNotReady(instances []*deploymentpb.Instance) string {
	if len(instances) == 0 {
		return "no instance is connected"
	}
	i := slices.MaxFunc(instances, func(a, b *deploymentpb.Instance) int {
		return a.GetChangedAt().AsTime().Compare(b.GetChangedAt().AsTime())
	})
	which := "an instance"
	if i.GetMachine() != "" {
		which += " on " + i.GetMachine()
	}
	switch {
	case i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED:
		return fmt.Sprintf("%s exited with code %d", which, i.GetExitCode())
	case !attached(i):
		return "lost contact with " + which
	case i.GetPhaseReason() != "":
		return which + " is " + i.GetPhase().Text() + ": " + i.GetPhaseReason()
	}
	return which + " is " + i.GetPhase().Text()
}

// countRestarts adds an instance's restarts since the last scan, except for a restart that was granted, and for
// starts after sleep.
func (s *scan) countRestarts(i *deploymentpb.Instance) restarts {
	r, known := s.restarts[i.GetId()]
	before := max(r.starts, 1) // The first start is no restart.
	wakes := r.wakes
	if i.GetChildPid() != 0 && i.GetPhase() != deploymentpb.Phase_PHASE_ASLEEP {
		wakes = max(wakes, i.GetSleeps())
	} else if i.GetSleeps() > 0 {
		wakes = max(wakes, i.GetSleeps()-1) // No start may have followed the last sleep yet.
	}
	if known && i.GetChildStarts() > before {
		added := i.GetChildStarts() - before
		granted := i.GetRestartGrant().GetStarts()
		if granted >= before && granted < i.GetChildStarts() {
			added--
		}
		added -= min(added, wakes-r.wakes)
		for range min(added, manyRestarts) {
			r.times = append(r.times, s.now)
		}
	}
	latest := r.times[max(len(r.times)-manyRestarts, 0):]
	r.times = slices.DeleteFunc(latest, func(t time.Time) bool { return s.now.Sub(t) > restartWindow })
	r.starts = i.GetChildStarts()
	r.wakes = wakes
	return r
}

// checkRestarts counts the restarts by the entrypoint, and the instances that the platform has replaced.
func (s *scan) checkRestarts(
	d *deploymentpb.Deployment, instances []*deploymentpb.Instance, counted map[string]restarts,
) {
	var (
		recent []time.Time // when each instance began to restart, or ended
		ended  int
		detail string // set if the restarts are a problem
	)
	for _, i := range instances {
		times := counted[i.GetId()].times
		if len(times) > 0 {
			recent = append(recent, times[0])
		}
		if len(times) >= manyRestarts {
			detail = fmt.Sprintf("an instance has started the app %d times; it last exited with code %d",
				i.GetChildStarts(), i.GetLastExitCode())
		}
		if s.endedUnasked(i) {
			ended++
			recent = append(recent, i.GetChangedAt().AsTime())
		}
	}
	// The loss of a machine may replace every instance once, which is not a problem of the app.
	if ended >= int(d.GetInstances())+manyRestarts-1 {
		detail = fmt.Sprintf("%d instances have ended within %s", ended, amount.Span(restartWindow))
	}

	ref := d.GetApp()
	key := appKey(notifypb.TypeApp, ref, "restarts")
	down := s.isOpen(appKey(notifypb.TypeApp, ref, "down"))
	watchedLongEnough := s.now.Sub(s.began) >= restartWindow
	switch {
	case detail != "" && !down:
		since := slices.MinFunc(append(recent, s.now), time.Time.Compare)
		s.reportProblem(0, &notifypb.Event{
			Key:    key,
			App:    ref,
			Title:  appName(ref) + " restarts again and again",
			Detail: detail,
			Since:  timestamppb.New(since),
			Impact: s.serving(ref),
			Next:   commandLine("logs", ref),
		})
	case len(recent) > 0 || down || !watchedLongEnough:
		s.reportUnknown(key)
	default:
		s.reportHealthy(key, appName(ref)+" has stopped restarting", s.serving(ref))
	}
}

// endedUnasked reports whether an instance has ended within restartWindow without being asked to. An instance
// that has only lost its connection counts once it has been away for longer than grace.
func (s *scan) endedUnasked(i *deploymentpb.Instance) bool {
	away := s.now.Sub(i.GetChangedAt().AsTime())
	if attached(i) || i.GetAskedToEnd() || away >= restartWindow {
		return false
	}
	return i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED || away > grace
}

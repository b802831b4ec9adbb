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

// An app restarts again and again if that happens so often within a time, without anybody asking for it.
const (
	manyRestarts  = 3
	restartWindow = 10 * time.Minute
)

// restarts are those of the app in one instance.
type restarts struct {
	starts uint32      // the last value of child_starts
	times  []time.Time // of the last ones
}

// name returns "shop/web" or "shop/web (staging)".
func name(ref *apppb.Ref) string {
	text := ref.GetProject()
	if ref.GetApp() != "" {
		text += "/" + ref.GetApp()
	}
	if w := ref.GetWorkspace(); w != "" && w != "default" {
		text += " (" + w + ")"
	}
	return text
}

// command returns a command line with the flags that select an app.
func command(words string, ref *apppb.Ref) string {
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

// serving says what works of an app, or of a project.
func (s *scan) serving(ref *apppb.Ref) string {
	if ref.GetApp() == "" {
		return "See what serves with: " + command("status", ref)
	}
	switch d := s.tx.ServingDeployment(ref); {
	case d == nil:
		return "No version is released."
	case !d.GetEntrypoint():
		return fmt.Sprintf("v%d is released.", d.GetSequence())
	default:
		return fmt.Sprintf("v%d is released, with %d of %s ready.", d.GetSequence(), countReady(s.tx.InstancesOfDeployment(d.GetId())), amount.Count(d.GetInstances(), "instance"))
	}
}

// checkApps looks at the versions that serve. Nothing is known of those without the entrypoint.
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
	ref, hold := d.GetApp(), grace
	key := appKey(notifypb.TypeApp, ref, "down")
	switch {
	case countReady(instances) > 0:
		s.fine(key, name(ref)+" is up again", s.serving(ref))
		return
	case s.tx.Site(ref).Status().GetMaintenanceSince() != nil:
		s.unknown(key)
		return
	}
	if newest := s.tx.Deployments(ref, false, 1); newest[0].GetStatus() == deploymentpb.Status_STATUS_RUNNING {
		hold = slowGrace // it may have been stopped for its successor
	}
	s.bad(hold, &notifypb.Event{
		Key: key, App: ref, Title: name(ref) + " is down", Detail: whyNotReady(instances),
		Impact: s.serving(ref) + " Its logs, configuration and deployments are available.", Next: command("instance list -all", ref),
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

// countRestarts adds those since the last scan, except for one that was granted.
func (s *scan) countRestarts(i *deploymentpb.Instance) restarts {
	r, known := s.restarts[i.GetId()]
	if before := max(r.starts, 1); known && i.GetChildStarts() > before {
		n := i.GetChildStarts() - before
		if granted := i.GetRestartGrant().GetStarts(); granted >= before && granted < i.GetChildStarts() {
			n--
		}
		for range min(n, manyRestarts) {
			r.times = append(r.times, s.now)
		}
	}
	r.times = slices.DeleteFunc(r.times[max(len(r.times)-manyRestarts, 0):], func(t time.Time) bool { return s.now.Sub(t) > restartWindow })
	r.starts = i.GetChildStarts()
	return r
}

// checkRestarts counts restarts by the entrypoint, and instances that the platform has replaced. The loss of a machine
// replaces all of them once.
func (s *scan) checkRestarts(d *deploymentpb.Deployment, instances []*deploymentpb.Instance, counted map[string]restarts) {
	ref, ended, some, detail := d.GetApp(), 0, false, ""
	key, since := appKey(notifypb.TypeApp, ref, "restarts"), s.now
	earlier := func(t time.Time) {
		if some = true; t.Before(since) {
			since = t
		}
	}
	for _, i := range instances {
		if times := counted[i.GetId()].times; len(times) > 0 {
			if earlier(times[0]); len(times) >= manyRestarts {
				detail = fmt.Sprintf("an instance has started the app %d times; it last exited with code %d", i.GetChildStarts(), i.GetLastExitCode())
			}
		}
		away := s.now.Sub(i.GetChangedAt().AsTime())
		if exited := i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED; !attached(i) && !i.GetAskedToEnd() && away < restartWindow && (exited || away > grace) {
			ended++
			earlier(i.GetChangedAt().AsTime())
		}
	}
	if ended >= int(d.GetInstances())+manyRestarts-1 {
		detail = fmt.Sprintf("%d instances have ended within %s", ended, amount.Span(restartWindow))
	}
	switch down := s.open(appKey(notifypb.TypeApp, ref, "down")); {
	case detail != "" && !down:
		s.bad(0, &notifypb.Event{
			Key: key, App: ref, Title: name(ref) + " restarts again and again", Detail: detail, Since: timestamppb.New(since),
			Impact: s.serving(ref), Next: command("logs", ref),
		})
	case some || down || s.now.Sub(s.began) < restartWindow:
		s.unknown(key)
	default:
		s.fine(key, name(ref)+" has stopped restarting", s.serving(ref))
	}
}

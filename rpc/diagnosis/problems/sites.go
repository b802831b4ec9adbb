package problems

import (
	"cmp"
	"fmt"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/nodepb"
	"waypoint/api/notifypb"
	"waypoint/protocol"
)

// SiteFailing is the kind for an app whose requests mostly fail or hang, whatever its instances say.
const SiteFailing Kind = "site-failing"

const (
	// failingFor is how long requests must fail. A takeover and a wake take less time.
	failingFor = time.Minute
	// failuresLast is how long failures count if no request follows them.
	failuresLast = 2 * time.Minute
	// minFailures keeps single requests from deciding about a quiet site.
	minFailures = 3
)

// requests are the steps of nodepb.SiteRequests, of one server or of several.
type requests []tally

type tally struct{ answered, failed, abandoned, waiting uint64 }

func (t tally) bad() uint64 { return t.failed + t.abandoned + t.waiting }

func (t tally) plus(o tally) tally {
	return tally{t.answered + o.answered, t.failed + o.failed, t.abandoned + o.abandoned, t.waiting + o.waiting}
}

func sumRequests(sites ...*nodepb.SiteRequests) (sum requests) {
	for _, site := range sites {
		for i, o := range site.GetSteps() {
			if i == len(sum) {
				sum = append(sum, tally{})
			}
			step := tally{uint64(o.GetAnswered()), uint64(o.GetFailed()), uint64(o.GetAbandoned()), uint64(o.GetWaiting())}
			sum[i] = sum[i].plus(step)
		}
	}
	return sum
}

// failing describes the newest requests if most of them have gone wrong for failingFor, and still did so less than
// maxAge ago. Otherwise it returns "".
func (r requests) failing(maxAge time.Duration) string {
	var sum tally
	var newest time.Duration // the age of the newest failure
	for i, step := range r {
		age := time.Duration(i) * protocol.OutcomeStep
		switch {
		case step == tally{}:
			continue
		case step.answered > 2*step.bad(): // A narrower majority in one step may be chance.
			return ""
		case step.waiting > 0:
			newest = 0
		case sum == tally{}:
			newest = age
		}
		sum = sum.plus(step)
		isMost := sum.bad() > sum.answered && sum.bad() >= minFailures
		if isMost && age-newest >= failingFor && newest+protocol.OutcomeStep < maxAge {
			return sum.describe()
		}
	}
	return ""
}

func (t tally) describe() string {
	got := "a server error or no response"
	switch t.failed {
	case 0:
		got = "no response"
	case t.bad():
		got = "a server error"
	}
	return fmt.Sprintf("%d of the last %d requests got %s", t.bad(), t.bad()+t.answered, got)
}

// checkSites looks at what visitors get.
func (s *scan) checkSites() {
	byApp := map[string][]*nodepb.SiteRequests{} // in the order of s.Servers
	for i, server := range s.Servers {
		for _, site := range s.Vitals[server.GetNode().GetId()].GetVitals().GetSites() {
			name := AppName(site.GetApp())
			if byApp[name] == nil {
				byApp[name] = make([]*nodepb.SiteRequests, len(s.Servers))
			}
			byApp[name][i] = site
		}
	}
	for _, ref := range s.apps {
		key := appKey(notifypb.TypeApp, ref, "requests")
		d := s.State.ServingDeployment(ref)
		if d == nil {
			continue
		}

		// The refusals of an overloaded app count as failed requests, and have their own problem.
		isOverloaded := s.checkOverload(ref, byApp[AppName(ref)])
		if isOverloaded || len(s.Vitals) == 0 || s.State.Site(ref).GetMaintenance() != nil {
			s.unknown(key)
		} else {
			s.checkSite(key, d, byApp[AppName(ref)])
		}
	}
}

func (s *scan) checkSite(key string, d *deploymentpb.Deployment, byServer []*nodepb.SiteRequests) {
	ref := d.GetApp()
	maxAge := failuresLast
	if since := s.readySince(d); !since.IsZero() && !s.isOpen(key) {
		maxAge = min(maxAge, s.Now.Sub(since)) // An outage that is over must not come back under another name.
	}
	title := AppName(ref) + " fails its visitors"
	severity := outage
	detail := sumRequests(byServer...).failing(maxAge)
	// The other servers may outweigh one that cannot reach the app.
	for i := 0; detail == "" && i < len(byServer); i++ {
		title = AppName(ref) + " fails the visitors of server " + s.Servers[i].GetNode().GetName()
		severity = failure
		detail = sumRequests(byServer[i]).failing(maxAge)
	}
	if detail == "" {
		s.appEnded(key, ref, " no longer fails its visitors")
		return
	}
	s.add(&Problem{
		Key:      key,
		Kind:     SiteFailing,
		Subject:  inProject("app", ref),
		Severity: severity,
		Title:    title,
		Detail:   detail,
		Impact:   Serving(s.State, ref),
		Remedy:   commandLine("logs", ref),
		advice:   advise(showLogs),
		Cause:    s.whySiteFails(d),
		Hold:     Grace / 2, // The problem is a minute old when it is found.
	})
}

// readySince returns since when a deployment has had one of its ready instances, or the zero time.
func (s *scan) readySince(d *deploymentpb.Deployment) (since time.Time) {
	for _, i := range s.State.AttachedInstances(d.GetId()) {
		at := i.GetPhaseSince().AsTime()
		if i.GetPhase() == deploymentpb.Phase_PHASE_READY && (since.IsZero() || at.Before(since)) {
			since = at
		}
	}
	return since
}

// whySiteFails returns a cause among the problems of the app, and of the volumes, databases and apps that it uses.
func (s *scan) whySiteFails(d *deploymentpb.Deployment) string {
	keys := []string{appKey(notifypb.TypeApp, d.GetApp(), "down")}
	for _, name := range d.GetUses() {
		used := workspaceOf(d.GetApp())
		used.App = name
		keys = append(keys, appKey(notifypb.TypeApp, used, "down"))
	}
	// Every app gets the URLs of its workspace's databases.
	for _, db := range s.State.Databases(workspaceOf(d.GetApp())) {
		keys = append(keys, appKey(notifypb.TypeDatabase, db.GetApp(), "down"))
	}
	for _, id := range d.GetStorage().GetMountedCopies() {
		keys = append(keys, storeKey(s.State.Copies(id).GetWriter()))
	}
	return cmp.Or(s.lostVolume(d), s.causeAmong(keys...))
}

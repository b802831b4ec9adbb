package edge

import (
	"net/http"
	"sync/atomic"
	"time"

	"waypoint/agent/edge/overload"
	"waypoint/api/nodepb"
	"waypoint/protocol"
)

const (
	cohortsPerStep = int(protocol.OutcomeStep / trafficInterval)
	// cohortsKept covers enough time for a site whose only visitor is a monitor that comes once a minute.
	cohortsKept = int(6 * time.Minute / trafficInterval)
	// maxQuickBody is the size in bytes above which a request may be slow because of its sender.
	maxQuickBody = 64 << 10
)

// cohort counts what has become of the requests for an app that arrived between two samples. The metrics cannot tell
// that: they count a request only when it ends, and they include the edge's own refusals, such as for maintenance.
type cohort struct{ answered, failed, abandoned, waiting atomic.Uint32 }

// outcomes is a ring of an app's newest cohorts. Requests use it without a lock.
type outcomes struct {
	cohorts [cohortsKept]atomic.Pointer[cohort] // nil if no request has arrived
	newest  atomic.Int32
}

// current returns the cohort of the requests that arrive now.
func (o *outcomes) current() *cohort {
	slot := &o.cohorts[o.newest.Load()]
	for {
		if c := slot.Load(); c != nil {
			return c
		}
		slot.CompareAndSwap(nil, &cohort{})
	}
}

// advance replaces the oldest cohort with an empty one for the next requests.
func (o *outcomes) advance() {
	next := (o.newest.Load() + 1) % int32(cohortsKept)
	o.cohorts[next].Store(nil)
	o.newest.Store(next)
}

// steps sums the cohorts up, newest first, as far back as there were requests.
func (o *outcomes) steps() (steps []*nodepb.Outcomes) {
	newest := int(o.newest.Load())
	for age := range cohortsKept {
		c := o.cohorts[(newest-age+cohortsKept)%cohortsKept].Load()
		if c == nil {
			continue
		}
		for len(steps) <= age/cohortsPerStep {
			steps = append(steps, &nodepb.Outcomes{})
		}
		step := steps[age/cohortsPerStep]
		step.Answered += c.answered.Load()
		step.Failed += c.failed.Load()
		step.Abandoned += c.abandoned.Load()
		if age > 0 { // The newest requests are merely under way.
			step.Waiting += c.waiting.Load()
		}
	}
	return steps
}

// Sites returns what has become of the requests of the last minutes. It needs a Sampler that runs.
func (e *Edge) Sites() (sites []*nodepb.SiteRequests) {
	e.mu.RLock()
	defer e.mu.RUnlock()
	for _, a := range e.apps {
		if steps := a.outcomes.steps(); len(steps) > 0 {
			sites = append(sites, &nodepb.SiteRequests{App: a.ref, Steps: steps, Overload: a.overload()})
		}
	}
	return sites
}

// pending is a request whose outcome is not counted yet. Its zero value counts nothing.
type pending struct {
	cohort *cohort
	waits  bool // the visitor expects the answer to begin soon
}

// expectsPromptAnswer reports whether only the app can be the reason for a late answer to a request.
func expectsPromptAnswer(r *http.Request) bool {
	isUpload := r.ContentLength < 0 || r.ContentLength > maxQuickBody
	return !opensStream(r) && !isUpload
}

// newPending counts an admitted request, if it is for the deployment that serves an app.
func newPending(to *route, r *http.Request) pending {
	if to.problem != nil || to.numbered || to.held {
		return pending{}
	}
	p := pending{cohort: to.app.outcomes.current(), waits: expectsPromptAnswer(r)}
	if p.waits {
		p.cohort.waiting.Add(1)
	}
	return p
}

// resolve counts the status with which the answer begins, or 0 if the visitor has left. Only the first call counts.
func (p *pending) resolve(status int, arrived time.Time) {
	switch {
	case p.cohort == nil:
		return
	case status >= http.StatusInternalServerError:
		p.cohort.failed.Add(1)
	case status != 0:
		p.cohort.answered.Add(1)
	case p.waits && time.Since(arrived) >= overload.MinPatience:
		p.cohort.abandoned.Add(1)
	}
	if p.waits {
		p.cohort.waiting.Add(^uint32(0))
	}
	p.cohort = nil
}

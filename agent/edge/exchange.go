package edge

import (
	"context"
	"errors"
	"io"
	"net/http"
	"syscall"
	"time"

	"waypoint/agent/edge/overload"
	"waypoint/errs"
)

const (
	// maxWaiting bounds the requests for one app that wait for a ready instance.
	maxWaiting = 1000
	// maxSends bounds how often an idempotent request is sent.
	maxSends = 3
	// maxStale bounds the further attempts on idle connections that turn out to have ended.
	maxStale = 8
)

// exchange is one request on its way to an instance. It implements http.RoundTripper for
// the proxy.
type exchange struct {
	edge     *Edge
	host     string   // the request's host, followed by the path if the path has a route of its own
	route    *route   // the newest route of host
	backend  *backend // the backend that has the request, or nil
	isStream bool     // the backend counts the request among its streams
	using    string   // the ID of the deployment that the request keeps awake, or ""
	wasHeld  bool     // the request has waited for an instance, or for a volume
	answer   answer
	failure  string // why no app has answered
	sending  sending
	deadline time.Time // when the request stops waiting for a ready instance
	length   int64     // the length of the answer's body, which decides the size of its buffer

	passage

	in      *http.Request   // as the client has sent it
	place   *overload.Place // nil if no limiter counts the request
	charged int64           // the bytes of the request's body that count toward maxSpooled

	noted   *storage    // from before the app's first write that may be unconfirmed
	notedAt time.Time   // a time before that write
	waiting waiting     // how the app's answer waits for copies
	socket  *heldSocket // set after a switch of protocols, if what the app sends waits for copies
}

// passage says how a request has passed the login of its route.
type passage struct {
	visitor     *visitor    // nil unless a login has admitted the request
	exception   string      // the entry of route.except that has admitted the request, or ""
	isPreflight bool        // the request has passed a login only because it is a preflight
	renewal     http.Header // that the response gets in addition, to renew the visitor's cookies
}

// sending is the state of the last attempt to send a request.
type sending struct {
	begun bool // the instance may have got a part of the request
	stale bool // the connection had been idle, and has ended without a byte of the answer
	// mayRepeat is true while the request could be sent once more, and the client has nothing of the answer.
	mayRepeat bool
}

// RoundTrip returns the app's answer to a request. The app gets the request when it has arrived, and has its turn.
func (x *exchange) RoundTrip(out *http.Request) (*http.Response, error) {
	began := time.Now()
	body, isWhole, err := x.receive(out)
	if err != nil {
		return nil, err
	}
	x.deadline = x.deadline.Add(time.Since(began)) // An upload does not use up the wait for an instance.

	if isWhole {
		if err := x.awaitTurn(out); err != nil {
			return nil, err
		}
		defer x.place.Leave()
	}
	return x.deliver(out, newReplay(body))
}

// deliver sends a request to a ready instance and returns its answer. It tries again if
// nothing was sent or the request is idempotent.
func (x *exchange) deliver(out *http.Request, body *replay) (*http.Response, error) {
	ctx := out.Context()
	sends := 0 // attempts that count toward maxSends
	stale := 0 // attempts on idle connections that had ended
	isReadAgain := false
	for {
		if err := x.choose(ctx, isReadAgain || x.route.mayWrite(out)); err != nil {
			return nil, err
		}
		response, err := x.send(out, body)
		if err == nil {
			x.length = response.ContentLength
			if beginsStream(out, response) {
				x.countAsStream()
			} else {
				x.edge.buffers.spool(response)
			}
			sends++
			x.sending.mayRepeat = sends < maxSends && idempotent(out) && body.complete()
			response, err = x.hold(out, response)
			x.sending.mayRepeat = false
			if errors.Is(err, errReadAgain) {
				isReadAgain = true // The next answer would be dropped too, until the volume has a writer.
				continue
			}
			return response, err
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if errors.Is(err, syscall.ETIMEDOUT) {
			x.backend.recordDial(err) // The instance's machine does not respond.
		}
		var unreachable *dialError
		switch {
		case errors.As(err, &unreachable):
			x.route.app.metrics.failures[refused].Inc()
			// The HTTP/2 transport dials again only for a request that the app has not processed.
			x.sending.begun = false
		case x.sending.stale && stale < maxStale:
			stale++
			x.backend.conns.closeIdle() // The other idle connections are even older.
		default:
			sends++
		}
		safeToRepeat := !x.sending.begun || idempotent(out)
		if sends >= maxSends || !safeToRepeat || !body.complete() {
			return nil, err
		}
	}
}

// send sends out to the chosen backend once. Each attempt gets its own reader of the body, because an earlier
// attempt may still be reading.
func (x *exchange) send(out *http.Request, kept *replay) (_ *http.Response, err error) {
	x.sending = sending{}
	var body io.ReadCloser
	if kept != nil {
		if body, err = kept.reader(); err != nil {
			return nil, err
		}
	}
	begun := time.Now()
	x.backend.responseTime.begin(begun)
	defer func() { x.backend.responseTime.end(begun, time.Now()) }()
	if expectsPromptAnswer(x.in) && x.backend.silence.ask(begun) {
		defer x.backend.silence.stopAwaiting()
	}
	x.place.Sending()

	var response *http.Response
	if isGRPC(out) {
		response, err = x.sendHTTP2(out, body, kept.reader)
	} else {
		response, err = x.sendHTTP1(out, body)
	}
	if err != nil {
		return nil, err
	}

	// The wait for the copies of volumes, which comes next, is not the app's time.
	x.place.Answered()
	x.backend.silence.end(time.Now())
	if out.Context().Err() != nil { // The request has kept its place after its visitor has left.
		response.Body.Close()
		return nil, context.Cause(out.Context())
	}
	return response, nil
}

// idempotent reports whether a request may be sent again although it may have been
// carried out.
func idempotent(r *http.Request) bool {
	switch r.Method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, http.MethodPut, http.MethodDelete:
		return true
	}
	return r.Header.Get("Idempotency-Key") != ""
}

// choose finds a backend for the request. It waits if none is ready, while the app wakes, and while volumes change
// their writer.
func (x *exchange) choose(ctx context.Context, mayWrite bool) error {
	failed := x.backend
	x.leave()
	for {
		r := x.edge.route(x.host)
		if p := x.follow(r); p != nil {
			return p
		}
		r, waking := x.use(r)
		if hold := max(waking, x.holdTime(r, mayWrite)); hold > 0 {
			if err := x.wait(ctx, r, hold); err != nil {
				return err
			}
			continue
		}
		now := time.Now()
		b := r.preferNearby(now, r.choose(now, failed), failed)
		if other := r.dueForRetry(now); other != nil && other != b {
			x.edge.dialer.tryAgain(ctx, other)
		}
		if len(r.backends) > 1 {
			x.edge.dialer.probeSilent(ctx, r, now.Add(-silentAfter))
		}
		if b == nil {
			if err := x.wait(ctx, r, r.untilRetry(now)); err != nil {
				return err
			}
			continue
		}
		b.requests.Add(1)
		if !r.changed.Fired() && !b.stopping.Load() {
			x.backend = b
			x.noted = &r.storage
			x.notedAt = x.answer.started
			return nil
		}
		// DrainRequests may have counted this backend's requests before the increment, so choose again.
		x.edge.release(b)
	}
}

// wait returns when a backend of the route may be ready, and at the latest after limit.
func (x *exchange) wait(ctx context.Context, r *route, limit time.Duration) error {
	defer r.app.waiting.Add(-1)
	isFull := r.app.waiting.Add(1) > maxWaiting
	now := time.Now()
	isLate := !now.Before(x.deadline)
	switch {
	case r.held && (isFull || isLate):
		return inMaintenance(x.host)
	case isFull:
		return tooBusy(x.host)
	case isLate:
		return notReady(x.host)
	}
	x.wasHeld = true
	timeout := min(x.deadline.Sub(now), limit)
	changed := r.changed.WaitTimeout(ctx, timeout)
	if !changed && ctx.Err() != nil {
		return errs.New(errs.Canceled, "the client has left: %w", context.Cause(ctx))
	}
	return nil
}

// leave releases the request's backend, if it has one.
func (x *exchange) leave() {
	if x.isStream {
		x.backend.streams.Add(-1)
		x.isStream = false
	}
	if x.backend != nil {
		x.edge.release(x.backend)
		x.backend = nil
	}
}

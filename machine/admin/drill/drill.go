// Package drill asks URLs as visitors do, and counts what they would notice while a machine is drained.
//
// It must not know the cluster's API, nor how its results are printed.
package drill

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"waypoint/internal/task"
)

const (
	// requestLimit is how long a visitor waits for an answer.
	requestLimit = 10 * time.Second
	// shortestInterval is the time between the requests for one URL, unless there are many URLs.
	shortestInterval = 100 * time.Millisecond
	// totalInterval bounds the load: the time between any two requests is at least this long on average.
	totalInterval = 20 * time.Millisecond
	// maxBody is how much of an answer is read, in bytes.
	maxBody = 64 << 10
	// parallel is how many URLs Try asks at a time.
	parallel = 16
)

var errOff = errors.New("DNS still leads only to the drained machine")

// Visitor asks URLs. It looks up the host and opens a new connection for each request, so that it follows DNS.
type Visitor struct {
	client *http.Client
	off    atomic.Pointer[[]netip.Addr]
}

// NewVisitor returns a visitor that asks the DNS resolver at an address (IP:port). If the address is empty, the visitor
// looks names up as the system does.
func NewVisitor(resolver string) *Visitor {
	v := &Visitor{}
	v.Avoid(nil)
	dialer := &net.Dialer{Timeout: requestLimit, Control: v.refuseOff}
	if resolver != "" {
		dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, network, resolver)
		}
		dialer.Resolver = &net.Resolver{PreferGo: true, Dial: dial}
	}
	v.client = &http.Client{
		Transport:     &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true},
		Timeout:       requestLimit,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return v
}

// Avoid makes the visitor treat these addresses as those of a machine that is off, until the next call. A drained
// machine still answers, which would hide DNS records that keep leading to it.
func (v *Visitor) Avoid(addrs []netip.Addr) { v.off.Store(&addrs) }

func (v *Visitor) refuseOff(_, address string, _ syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err == nil && slices.Contains(*v.off.Load(), to.Addr().Unmap()) {
		return errOff
	}
	return nil
}

// get asks a URL once, and returns the status of the answer. A status of 500 or more is an error.
func (v *Visitor) get(ctx context.Context, target string) (status int, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return 0, err
	}
	request.Header.Set("User-Agent", "waypoint-drill")
	answer, err := v.client.Do(request)
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		err = withURL.Err
	}
	if err != nil {
		return 0, err
	}
	defer answer.Body.Close()
	if answer.StatusCode >= http.StatusInternalServerError {
		return answer.StatusCode, fmt.Errorf("status %d", answer.StatusCode)
	}
	_, err = io.Copy(io.Discard, io.LimitReader(answer.Body, maxBody))
	return answer.StatusCode, err
}

// Answer is the result of asking a URL once.
type Answer struct {
	URL    string `json:"url"`
	Status int    `json:"status"` // 0 if there was no answer
	Error  string `json:"error"`  // empty if the URL works
}

// Try asks each URL once, and returns the answers in the order of the URLs.
func (v *Visitor) Try(ctx context.Context, urls []string) []Answer {
	answers := make([]Answer, len(urls))
	slots := make(chan struct{}, parallel)
	var asking task.WaitGroup
	for i, target := range urls {
		slots <- struct{}{}
		asking.Go(func() {
			defer func() { <-slots }()
			status, err := v.get(ctx, target)
			answers[i] = Answer{URL: target, Status: status}
			if err != nil {
				answers[i].Error = err.Error()
			}
		})
	}
	asking.Wait()
	return answers
}

// During asks the URLs again and again while work runs. It returns a tally for each URL, and the error of work.
func (v *Visitor) During(ctx context.Context, urls []string, work func() error) ([]Tally, error) {
	interval := max(shortestInterval, time.Duration(len(urls))*totalInterval)
	// The requests that are under way at the end of the work are finished, because a request that hangs counts too.
	working, stop := context.WithCancel(ctx)
	defer stop()
	tallies := make([]Tally, len(urls))
	var visiting task.WaitGroup
	for i, target := range urls {
		tallies[i].URL = target
		visiting.Go(func() {
			for {
				start := time.Now()
				_, err := v.get(ctx, target)
				if ctx.Err() != nil {
					return
				}
				tallies[i].record(start, time.Now(), err)
				if task.Sleep(working, interval) != nil {
					return
				}
			}
		})
	}
	err := work()
	stop()
	visiting.Wait()
	return tallies, err
}

// Tally is what the visitors of one URL have noticed.
type Tally struct {
	URL      string `json:"url"`
	Requests int    `json:"requests"`
	Failed   int    `json:"failed"`
	// LongestPause is the longest time, in seconds, from the start of a request until the next good answer.
	LongestPause float64 `json:"longestPauseSeconds"`
	FirstError   string  `json:"firstError"`

	waitingSince time.Time // the start of the first request since the last good answer
}

func (t *Tally) record(start, end time.Time, err error) {
	t.Requests++
	if t.waitingSince.IsZero() {
		t.waitingSince = start
	}
	t.LongestPause = max(t.LongestPause, end.Sub(t.waitingSince).Round(time.Millisecond).Seconds())
	if err == nil {
		t.waitingSince = time.Time{}
		return
	}
	t.Failed++
	if t.FirstError == "" {
		t.FirstError = err.Error()
	}
}

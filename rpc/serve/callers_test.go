package serve

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"waypoint/api/policypb"
	"waypoint/protocol"
)

// recorder is the record of callers at a chosen time after the node's start.
type recorder struct {
	*Server
	uptime time.Duration
}

func newRecorder() *recorder {
	r := &recorder{Server: &Server{chain: &chain{callers: newCallers()}}, uptime: time.Second}
	r.chain.Now = func() time.Time { return time.Unix(1e9, 0).Add(r.uptime) }
	r.chain.callers.uptime = func() time.Duration { return r.uptime }
	return r
}

func (r *recorder) call(user, agent, ranges string) {
	r.chain.callers.note(userToken(user), callerHeaders(agent, ranges))
}

func userToken(subject string) *holder {
	return &holder{caller: policypb.Caller_CALLER_USER, subject: subject}
}

func callerHeaders(agent, ranges string) metadata.MD {
	return metadata.Pairs("user-agent", agent, protocol.HeaderRanges, ranges)
}

func TestCallersSayWhatTheyPin(t *testing.T) {
	r := newRecorder()
	for _, ca := range []string{"sha256:aa", "sha256:bb", strings.Repeat("x", 1000)} {
		headers := callerHeaders("waypoint/1", "api=1-1")
		headers.Set(protocol.HeaderCA, ca)
		r.chain.callers.note(userToken("ann"), headers)
		r.uptime += time.Minute
	}
	list, _, _ := r.Callers()
	if len(list) != 3 || len(list[0].CA) != maxHeaderValue || list[1].CA != "sha256:bb" {
		t.Errorf("callers: %+v", list)
	}
}

func (r *recorder) names() []string {
	var names []string
	list, _, _ := r.Callers()
	for _, c := range list {
		names = append(names, fmt.Sprintf("%s %s/%s", c.User, c.Program, c.Release))
	}
	return names
}

func TestCallersAreRememberedForADay(t *testing.T) {
	r := newRecorder()
	r.call("ann", "waypoint/5.3.2 grpc-go/1.85.0", "api=4-5")
	r.call("ben", "curl\x1b[2J\xff/8 x", "api=4-5")
	r.call("eve", "waypoint/5.3.2", "api=five")
	r.call("eve", "waypoint/5.3.2", "")
	r.chain.callers.note(nil, callerHeaders("waypoint/1", "api=1-1"))
	r.chain.callers.note(&holder{caller: policypb.Caller_CALLER_ENTRYPOINT}, callerHeaders("waypoint/1", "api=1-1"))
	if got, want := r.names(), []string{"ann waypoint/5.3.2", "ben curl?[2J?/8/"}; !slices.Equal(got, want) {
		t.Errorf("callers are %q, want %q", got, want)
	}
	r.uptime = 20 * time.Hour
	r.call("ann", "waypoint/5.3.2 grpc-go/1.85.0", "api=4-5")
	r.uptime = 30 * time.Hour
	list, since, complete := r.Callers()
	if len(list) != 1 || list[0].User != "ann" || list[0].Ranges.GetApi().GetMin() != 4 || !complete {
		t.Errorf("after a day: %+v, complete %v", list, complete)
	}
	if now := r.chain.Now(); !since.Equal(now.Add(-24*time.Hour)) || !list[0].LastSeen.Equal(now.Add(-10*time.Hour)) {
		t.Errorf("since %v, last seen %v, now %v", since, list[0].LastSeen, now)
	}
}

func TestTooManyCallersAreReported(t *testing.T) {
	r := newRecorder()
	for i := range maxCallers + 1 {
		r.call(fmt.Sprint("user", i), "waypoint/1.0.0", "api=1-1")
	}
	if list, _, complete := r.Callers(); len(list) != maxCallers || complete {
		t.Errorf("%d callers, complete %v", len(list), complete)
	}
	r.uptime = callerRetention + time.Hour
	r.call("new", "waypoint/1.0.0", "api=1-1")
	if list, _, complete := r.Callers(); len(list) != 1 || !complete {
		t.Errorf("a day later: %d callers, complete %v", len(list), complete)
	}
}

func TestAKnownCallerCostsNoAllocation(t *testing.T) {
	c := newCallers()
	signed, headers := userToken("ann"), callerHeaders("waypoint/5.3.2 grpc-go/1.85.0", "api=4-5,entrypoint=1-1")
	c.note(signed, headers)
	if n := testing.AllocsPerRun(1000, func() { c.note(signed, headers) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkKnownCaller(b *testing.B) {
	c := newCallers()
	signed, headers := userToken("ann"), callerHeaders("waypoint/5.3.2 grpc-go/1.85.0", "api=4-5,entrypoint=1-1,node=1-1")
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			c.note(signed, headers)
		}
	})
}

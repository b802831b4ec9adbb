package edge

import (
	"context"
	"net"
	"testing"
	"time"

	"waypoint/api/deploymentpb"
)

// tunneled hides the socket of a connection, as TLS does.
type tunneled struct{ net.Conn }

func TestRequestsStayOnTheMachineWhileItsInstanceServes(t *testing.T) {
	c := newCluster(t, func(cfg *Config) {
		connect := cfg.Connect
		cfg.Connect = func(ctx context.Context, instance *deploymentpb.Instance, _ uint32) (net.Conn, error) {
			conn, err := connect(ctx, instance, 0)
			if err != nil || instance.GetId() == "near" {
				return conn, err
			}
			return tunneled{conn}, nil
		}
	})
	c.deploy("d", nil)
	c.release("d")
	for _, id := range []string{"far", "farther", "near"} {
		c.start(id, "d", says(id))
	}
	count := func(requests int) map[string]int {
		answers := map[string]int{}
		for range requests {
			_, body := c.get("http://web.localhost/")
			answers[body]++
		}
		return answers
	}
	count(100) // The edge finds out which instance is nearby.
	if got := count(50); got["near"] != 50 {
		t.Errorf("the answers are %v", got)
	}
	c.detach("near")
	if got := count(50); got["far"]+got["farther"] != 50 {
		t.Errorf("without the nearby instance, the answers are %v", got)
	}
}

func TestANearbyInstanceIsPassedOverWhenItIsClearlyBusier(t *testing.T) {
	const ms = time.Millisecond
	now := time.Now()
	// serving returns a backend whose last answer has just come, and which has got further requests since then.
	serving := func(took, since time.Duration, waiting int) *backend {
		b := &backend{}
		b.reachedAt.Store(1)
		b.responseTime.begin(now.Add(-since - took))
		b.responseTime.end(now.Add(-since-took), now.Add(-since))
		for range waiting {
			b.responseTime.begin(now.Add(-since))
			b.requests.Add(1)
		}
		return b
	}
	withStreams, failed := serving(ms, 0, 0), serving(ms, 0, 0)
	withStreams.requests.Add(crowdedBy + 1)
	failed.retryAt.Store(1)
	for name, tt := range map[string]struct {
		near, far *backend
		stays     bool
	}{
		"it is idle, however slow it was":      {serving(time.Second, 0, 0), serving(ms, time.Hour, 0), true},
		"it has much work, and is as quick":    {serving(10*ms, 0, 64), serving(6*ms, 0, 0), true},
		"it is much slower":                    {serving(10*ms, 0, 2), serving(4*ms, 0, 0), false},
		"it is stuck in one request":           {serving(ms, 50*ms, 1), serving(ms, 0, 0), false},
		"the other one is stuck":               {serving(10*ms, 0, 2), serving(ms, 50*ms, 1), true},
		"the time of the other one is unknown": {serving(ms, 0, 1), serving(10*ms, time.Second, 0), false},
		"it has far more streams":              {withStreams, serving(ms, 0, 0), false},
		"it has failed":                        {failed, serving(ms, 0, 0), false},
	} {
		tt.near.nearby.Store(true)
		r := &route{backends: []*backend{tt.far, tt.near}}
		if stays := r.preferNearby(now, tt.far, nil) == tt.near; stays != tt.stays {
			t.Errorf("%s: the request stays: %t", name, stays)
		}
		if r.preferNearby(now, tt.far, tt.near) != tt.far {
			t.Errorf("%s: a request that has failed there returns to it", name)
		}
	}
}

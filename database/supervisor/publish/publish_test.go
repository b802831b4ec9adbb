package publish

import (
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"pgregory.net/rapid"

	"waypoint/database/supervisor/lockclient"
	"waypoint/test/testcert"
)

func TestDecide(t *testing.T) {
	const now = time.Minute
	current := state{lease: 7, renewedAt: now - time.Second, published: "replica"}
	for name, c := range map[string]struct {
		before state
		last   outcome
		after  state
		next   call
	}{
		"it begins with a lease": {next: call{method: grant}},
		"a new lease gets the report": {
			last:  outcome{call: call{method: grant}, lease: 7},
			after: state{lease: 7, renewedAt: now}, next: call{put, "replica"},
		},
		"the same report is not sent again": {before: current, after: current},
		"a changed report is sent": {
			before: state{lease: 7, renewedAt: now, published: "starting"},
			after:  state{lease: 7, renewedAt: now, published: "starting"}, next: call{put, "replica"},
		},
		"the renewal comes before the report": {
			before: state{lease: 7, renewedAt: now - renewEvery},
			after:  state{lease: 7, renewedAt: now - renewEvery}, next: call{method: keepAlive},
		},
		"an expired lease is replaced": {
			before: current, last: outcome{call: call{method: keepAlive}},
			after: state{renewedAt: now}, next: call{method: grant},
		},
		"a failed renewal goes to the next server": {
			before: state{lease: 7}, last: outcome{call: call{method: keepAlive}, failed: true},
			after: state{lease: 7, server: 1}, next: call{method: keepAlive},
		},
		"a failed put may have changed the key": {
			before: current, last: outcome{call: call{put, "primary"}, failed: true},
			after: state{lease: 7, renewedAt: current.renewedAt, server: 1}, next: call{put, "replica"},
		},
	} {
		after, next := decide(c.before, observation{now: now, report: "replica", last: c.last})
		if after != c.after || next != c.next {
			t.Errorf("%s: got %+v and %+v, want %+v and %+v", name, after, next, c.after, c.next)
		}
	}
}

// fakeLock has one key.
type fakeLock struct {
	lease, granted int64
	value          string
}

func (l *fakeLock) serve(c call, lease int64) outcome {
	switch {
	case c.method == grant:
		l.granted++
		l.lease = l.granted
		return outcome{call: c, lease: l.lease}
	case c.method == keepAlive && lease == l.lease:
		return outcome{call: c, lease: lease}
	case c.method == put && lease == l.lease:
		l.value = c.value
	case c.method == put:
		return outcome{call: c, failed: true}
	}
	return outcome{call: c}
}

func TestTheKeyGetsTheNewestReportAfterAnyFaults(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var lock fakeLock
		var s state
		o := observation{report: "starting"}
		round := func(fault string) {
			var next call
			s, next = decide(s, o)
			o.now += pauseBetweenRounds
			o.last = outcome{call: next, failed: next.method != none}
			if fault == "request lost" {
				return
			}
			if answer := lock.serve(next, s.lease); fault != "answer lost" {
				o.last = answer
			}
		}
		for range rapid.IntRange(0, 100).Draw(t, "rounds") {
			o.report = rapid.SampledFrom([]string{"replica", "primary"}).Draw(t, "report")
			fault := rapid.SampledFrom([]string{"", "", "request lost", "answer lost", "lease expired"}).Draw(t, "fault")
			if fault == "lease expired" {
				lock = fakeLock{granted: lock.granted}
			}
			round(fault)
		}
		for range renewEvery/pauseBetweenRounds + 5 {
			round("")
		}
		if lock.value != o.report || lock.lease != s.lease {
			t.Fatalf("the lock has %+v, and the member has %+v and reports %q", lock, s, o.report)
		}
	})
}

func TestTheTokenGoesOnlyToAServerOfTheCluster(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS.ServerName == "lock" && r.Header.Get("Authorization") == "token" {
			_, _ = io.WriteString(w, `{"ID":"7","TTL":"20"}`)
		}
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS() // its certificate is for 127.0.0.1
	defer server.Close()
	own := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	addr := server.Listener.Addr().String()
	for name, c := range map[string]struct {
		addr      string
		authority []byte
		want      int64
	}{
		"the cluster's certificate": {addr, own, 7},
		"another authority":         {addr, []byte(testcert.NewCA(t).PEM()), 0},
		"another host":              {"localhost" + addr[len("127.0.0.1"):], own, 0},
	} {
		client := lockClient{readAccess: func() (lockclient.Access, error) {
			return lockclient.Access{Addrs: []string{c.addr}, ServerName: "lock", Authority: c.authority, Token: "token"}, nil
		}}
		if lease, err := client.grant(t.Context(), 1); lease != c.want {
			t.Errorf("%s: got lease %d, %v", name, lease, err)
		}
	}
}

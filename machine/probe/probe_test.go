package probe

import (
	"encoding/json"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"waypoint/test/must"
)

// serve runs a probe, and returns a function that asks it and one that ends it.
func serve(t *testing.T) (ask func(Request) Response, stop func()) {
	in, requests := io.Pipe()
	responses, out := io.Pipe()
	done := make(chan error, 1)
	go func() { done <- Serve(t.Context(), in, out) }()
	decoder := json.NewDecoder(responses)
	ask = func(request Request) (response Response) {
		must.NoError(t, json.NewEncoder(requests).Encode(request))
		must.NoError(t, decoder.Decode(&response))
		return response
	}
	return ask, func() {
		must.NoError(t, requests.Close())
		must.NoError(t, <-done)
	}
}

func TestProbesTellTheirOwnPortsFromOthers(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	defer taken.Close()
	// No other test uses this address, so its ports are free.
	_, port, _ := net.SplitHostPort(taken.Addr().String())
	addr, closed := "127.97.6.1:"+port, "127.97.6.2:"+port
	if l, err := net.Listen("tcp", addr); err != nil {
		t.Skipf("the system has only one loopback address: %v", err)
	} else {
		l.Close()
	}

	ask, stop := serve(t)
	defer stop()
	holders := ask(Request{Greeting: "hello", Listen: []Endpoint{
		{Network: "tcp", Addr: addr}, {Network: "udp", Addr: addr}, {Network: "tcp", Addr: closed, Release: true},
		{Network: "tcp", Addr: taken.Addr().String()},
	}}).Listen
	self, _ := os.ReadFile("/proc/self/comm")
	if !slices.Equal(holders[:3], []string{"", "", ""}) || holders[3] == "" || !strings.Contains(holders[3], strings.TrimSpace(string(self))) {
		t.Errorf("the ports are held by %q", holders)
	}
	failures := ask(Request{Dial: []Endpoint{
		{Network: "tcp", Addr: addr, Greeting: "hello"}, {Network: "udp", Addr: addr, Greeting: "hello"},
		{Network: "tcp", Addr: taken.Addr().String()},
		{Network: "tcp", Addr: addr, Greeting: "other"}, {Network: "udp", Addr: addr, Greeting: "other"},
		{Network: "tcp", Addr: closed, Greeting: "hello"},
	}}).Dial
	want := []string{"", "", "", "another machine answers", "another machine answers", "connection refused"}
	if !slices.Equal(failures, want) {
		t.Errorf("got %q, want %q", failures, want)
	}
	times := ask(Request{Dial: []Endpoint{{Network: "tcp", Addr: addr}, {Network: "tcp", Addr: closed}}}).RoundTrips
	if len(times) != 1 || times[addr] <= 0 {
		t.Errorf("the round trips are %v", times)
	}
}

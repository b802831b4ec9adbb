// Package probe looks at a machine's network from the inside, which a shell cannot do: its addresses, which ports are
// free, and which other machines answer. It changes nothing. Requests and responses are lines of JSON.
//
// The package must not know which ports Waypoint needs, nor how the lines reach the machine.
package probe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"time"
)

// Request asks for any of three things. The response to an empty request has only the time.
type Request struct {
	Describe bool `json:"describe,omitempty"`
	// Listen replaces the ports at which the probe answers with its Greeting.
	Listen   []Endpoint `json:"listen,omitempty"`
	Greeting string     `json:"greeting,omitempty"`
	Dial     []Endpoint `json:"dial,omitempty"`
}

// Endpoint is an address to listen on or to dial.
type Endpoint struct {
	Network string `json:"network"` // "tcp" or "udp"
	Addr    string `json:"addr"`    // host:port
	// Greeting is what a dialed address must answer. If it is empty, a TCP connection is enough.
	Greeting string `json:"greeting,omitempty"`
	// Release closes a port at once, because the request only asks whether the port is free.
	Release bool `json:"release,omitempty"`
}

// Response answers a request.
type Response struct {
	Time    time.Time `json:"time"`
	Network *Network  `json:"network,omitempty"`
	// Listen has for each endpoint of the request what holds its port, or "" if the port was free.
	Listen []string `json:"listen,omitempty"`
	// Dial has for each endpoint of the request why it has not answered, or "".
	Dial []string `json:"dial,omitempty"`
	// RoundTrips has the shortest round trip to each dialed TCP address that has answered. Release 0.4 measures none.
	RoundTrips map[string]time.Duration `json:"roundTrips,omitempty"`
}

// Network describes the addresses and routes of a machine.
type Network struct {
	// Addrs are the addresses that other machines might reach. That of the default route comes first.
	Addrs []netip.Addr `json:"addrs"`
	// Routes are the IPv4 networks in all routing tables, without the default routes.
	Routes []netip.Prefix `json:"routes"`
}

// Serve answers requests until its input ends, and then closes all ports.
func Serve(ctx context.Context, in io.Reader, out io.Writer) error {
	requests, responses := json.NewDecoder(in), json.NewEncoder(out)
	ports := &listeners{}
	defer ports.close()
	for {
		var request Request
		err := requests.Decode(&request)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read a request: %w", err)
		}
		response := Response{Time: time.Now()}
		if request.Describe {
			response.Network, err = describe()
		}
		if err != nil {
			return err
		}
		if len(request.Listen) > 0 {
			response.Listen = ports.replace(request.Listen, request.Greeting)
		}
		response.Dial = dialAll(ctx, request.Dial)
		response.RoundTrips = measureAll(ctx, request.Dial, response.Dial)
		if err := responses.Encode(response); err != nil {
			return fmt.Errorf("write a response: %w", err)
		}
	}
}

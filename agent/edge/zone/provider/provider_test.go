package provider

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/clusterpb"
	"waypoint/test/dnsprovider"
	"waypoint/test/must"
)

const apex = "example.test"

func server(name string, addrs ...string) *clusterpb.Node {
	return &clusterpb.Node{Name: name, UrlAddr: ":443", PublicAddrs: addrs}
}

func atCloudflare(api *dnsprovider.Cloudflare, names string) Settings {
	return Settings{Provider: Cloudflare, Token: dnsprovider.Token, Names: names, CloudflareURL: api.URL}
}

// lead makes one update as a new leader. Its error must contain want, and must be empty if want is.
func lead(t *testing.T, s Settings, want string, nodes ...*clusterpb.Node) {
	t.Helper()
	got := New(s, nil, hclog.NewNullLogger()).update(t.Context(), "C1", nodes).GetError()
	if !strings.Contains(got, want) || (want == "") != (got == "") || strings.Contains(got, s.Token) {
		t.Fatalf("the error is %q, want %q", got, want)
	}
}

type host interface {
	Values(name, kind string) []string
	Fail(bool)
}

func has(t *testing.T, h host, name, kind string, want ...string) {
	t.Helper()
	if got := h.Values(name, kind); !slices.Equal(got, want) {
		t.Fatalf("%s %s is %q, want %q", name, kind, got, want)
	}
}

func TestNamesFollowTheServers(t *testing.T) {
	const names = "Example.test., *.apps.example.test"
	api := dnsprovider.NewCloudflare(t, append(slices.Repeat([]string{"on-the-first-page.test"}, 20), apex)...)
	api.Add(dnsprovider.Record{Name: "office." + apex, Type: "LOC", Data: map[string]any{"lat_seconds": 1.5}})
	script := dnsprovider.NewProgram(t)
	for h, s := range map[host]Settings{
		api:    atCloudflare(api, names),
		script: {Provider: script.Path, Token: dnsprovider.Token, Names: names},
	} {
		a, b := server("a", "192.0.2.1", "2001:db8::1"), server("b", "192.0.2.11")
		lead(t, s, "", a, b)
		has(t, h, "*.apps."+apex, "A", "192.0.2.1", "192.0.2.11")

		a.UrlDownAt = timestamppb.Now()
		lead(t, s, "keeps the address 2001:db8::1", a, b)
		has(t, h, apex, "A", "192.0.2.11")
		has(t, h, apex, "AAAA", "2001:db8::1")

		replacement := server("c", "192.0.2.3", "2001:db8::3")
		lead(t, s, "", a, replacement)
		has(t, h, apex, "A", "192.0.2.3")
		has(t, h, apex, "AAAA", "2001:db8::3")

		replacement.DrainedAt = timestamppb.Now()
		lead(t, s, "keeps the address", replacement)
		has(t, h, apex, "A", "192.0.2.3")
		has(t, h, "_waypoint."+apex, "TXT", "cluster=C1,address=192.0.2.3", "cluster=C1,address=2001:db8::3")

		h.Fail(true)
		lead(t, s, "out of order", b)
	}
	if got := script.Up(); got != "c=192.0.2.3,2001:db8::3" {
		t.Errorf("the program was last told of %q", got)
	}
}

func TestNamesOfOthersAreLeftAlone(t *testing.T) {
	for want, record := range map[string]dnsprovider.Record{
		"not this cluster's": {Name: apex, Type: "A", Content: "198.51.100.1"},
		"has a CNAME":        {Name: apex, Type: "CNAME", Content: "pages.test"},
		"is proxied":         {Name: apex, Type: "A", Content: "192.0.2.1", Proxied: true},
	} {
		api := dnsprovider.NewCloudflare(t, apex)
		api.Add(record)
		api.Add(dnsprovider.Record{Name: "_waypoint." + apex, Type: "TXT", Content: "cluster=C2,address=198.51.100.1"})
		before := api.Values(apex, "A")
		lead(t, atCloudflare(api, apex+",www."+apex), want, server("a", "192.0.2.1", "192.0.2.2"))
		has(t, api, apex, "A", before...)
		has(t, api, "www."+apex, "A", "192.0.2.1", "192.0.2.2")
	}
}

func TestOddAnswersOfCloudflareAreErrors(t *testing.T) {
	api := dnsprovider.NewCloudflare(t, apex)
	lead(t, atCloudflare(api, "www.other.test"), "sees no zone")
	for _, body := range []string{`{"success":true,"result":[]}`, `{"success":true,"result_info":{}}`, "<html>"} {
		api.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.FormValue("page") != "" {
				fmt.Fprint(w, body)
			}
			return r.FormValue("page") != ""
		})
		lead(t, atCloudflare(api, apex), "no list")
	}
	api.Intercept(func(_ http.ResponseWriter, r *http.Request) bool { return r.FormValue("content.contains") != "" })
	p := New(atCloudflare(api, apex), nil, hclog.NewNullLogger())
	must.NoError(t, p.SetChallenge(t.Context(), "_acme-challenge."+apex, "answer", true))
	if p.SetChallenge(t.Context(), "_acme-challenge."+apex, "answer", false) == nil {
		t.Error("a failed search passes for a deletion")
	}
}

func TestABrokenProgramIsReported(t *testing.T) {
	s := Settings{Provider: t.TempDir() + "/provider", Token: dnsprovider.Token, Names: apex}
	if got := New(s, nil, nil).Status().GetError(); !strings.Contains(got, "no such file") {
		t.Errorf("a follower without the program says %q", got)
	}
	for _, line := range []string{"192.0.2.1", "example.test A 192.0.2.1", "A 60 192.0.2.1", "$WAYPOINT_DNS_TOKEN"} {
		must.NoError(t, os.WriteFile(s.Provider, []byte("#!/bin/sh\necho "+line), 0o700))
		lead(t, s, "instead of a line like")
	}
}

func TestMistakesInSettingsAreFound(t *testing.T) {
	for s, want := range map[Settings]string{
		{}:                         "",
		{Provider: "/floating-ip"}: "",
		{Provider: "route53"}:      "dns-provider=route53 ",
		{Names: apex}:              "dns-provider= ",
		{Provider: Cloudflare, Token: "Bearer x"}: "dns-token= dns-names= ",
		{Provider: "/p", Names: "-f.test"}:        "dns-names=-f.test ",
		{Provider: "/p", Names: "a.*.test"}:       "dns-names=a.*.test ",
		{Provider: "/p", Names: "192.0.2.1"}:      "dns-names=192.0.2.1 ",
	} {
		var got string
		s.Check(func(flag, value, _ string) { got += flag + "=" + value + " " })
		if got != want {
			t.Errorf("%+v has the mistakes %q, want %q", s, got, want)
		}
	}
}

// flaky is a backend whose changes can fail before or after they take effect.
type flaky struct {
	records []record
	fails   func() bool
	changed func()
}

func (f *flaky) list(_ context.Context, name string) ([]record, error) {
	return slices.DeleteFunc(slices.Clone(f.records), func(r record) bool { return r.name != name }), nil
}

func (f *flaky) add(_ context.Context, r record) error { return f.set(append(f.records, r)) }

func (f *flaky) remove(_ context.Context, r record) error {
	return f.set(slices.DeleteFunc(slices.Clone(f.records), func(have record) bool { return have == r }))
}

func (f *flaky) set(records []record) error {
	if f.fails() {
		return errors.New("refused")
	}
	f.records = records
	f.changed()
	if f.fails() {
		return errors.New("no answer")
	}
	return nil
}

func TestInterruptedUpdatesLoseNothingAndLeaveNothing(t *testing.T) {
	foreign := record{apex, "A", "198.51.100.1"}
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		f := &flaky{records: []record{foreign, {apex, "A", "192.0.2.0"}}}
		f.changed = func() {
			if set, _ := f.list(t.Context(), apex); len(set) < 2 || set[0] != foreign {
				t.Fatalf("seed %d: the name has %v", seed, set)
			}
		}
		update := func(failures float64, nodes ...*clusterpb.Node) {
			f.fails = func() bool { return random.Float64() < failures }
			p := New(Settings{Names: apex}, nil, hclog.NewNullLogger())
			p.backend = f
			p.update(t.Context(), "C1", nodes)
		}
		update(0, server("first", "192.0.2.0"))
		for range 20 {
			var nodes []*clusterpb.Node
			for _, i := range random.Perm(6)[:3] {
				node := server("n", fmt.Sprint("192.0.2.", i))
				if random.IntN(2) == 0 {
					node.UrlDownAt = timestamppb.Now()
				}
				nodes = append(nodes, node)
			}
			update(0.2, nodes...)
		}
		update(0, server("last", "192.0.2.9"))
		want := []record{foreign, {"_waypoint." + apex, "TXT", "cluster=C1,address=192.0.2.9"}, {apex, "A", "192.0.2.9"}}
		if !slices.Equal(f.records, want) {
			t.Fatalf("seed %d: the records are %v", seed, f.records)
		}
	}
}

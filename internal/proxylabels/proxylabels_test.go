package proxylabels

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestRulesNameDomains(t *testing.T) {
	for rule, want := range map[string]string{
		"Host(`a.org`) && PathPrefix(`/`)":                        "a.org",
		"Host(`a.org`,`b.org`)":                                   "a.org b.org",
		"(Host(`a.org`) || Host(`b.org`)) && PathPrefix(`/v1.0`)": "a.org/v1.0 b.org/v1.0",
		"Host(`a.org`) || (Host(`b.org`) && Path(`/x`))":          "a.org b.org/x",
		"Host(`a.org`) && !PathPrefix(`/api`)":                    "a.org",
		"Host:a.org,b.org;PathPrefix:/x":                          "a.org/x b.org/x",
		"HostRegexp(`x.a.org`)":                                   "*",
	} {
		if got := strings.Join(routeOfRule(rule).Names, " "); got != want {
			t.Errorf("%s names %q, want %q", rule, got, want)
		}
	}
}

func TestChainsHideNoGuard(t *testing.T) {
	random := rand.New(rand.NewPCG(4, 1))
	for range 500 {
		length := 1 + random.IntN(5)
		labels := map[string]string{"traefik.http.routers.a.rule": "Host(`a.org`)"}
		for i := range length {
			key := fmt.Sprintf("traefik.http.middlewares.m%d.chain.middlewares", i)
			labels[key] = fmt.Sprintf("m%d, m%d@docker", random.IntN(length+1), i+1)
		}
		kind := []string{"compress", "forwardAuth.address", "basicAuth.users", "plugin.x"}[random.IntN(4)]
		labels[fmt.Sprintf("traefik.http.middlewares.m%d.%s", length, kind)] = "x"
		known := Middlewares{}
		known.Add(labels)
		if random.IntN(2) == 0 {
			labels["traefik.http.routers.a.middlewares"] = "m0"
		} else {
			known.AddEntryPoints([]string{"--entryPoints.web.http.middlewares=m0@docker"})
		}
		if guards := Traefik(labels, known).Guards(); (len(guards) == 0) != (kind == "compress") || len(guards) > 1 {
			t.Fatalf("%v has the guards %v", labels, guards)
		}
	}
}

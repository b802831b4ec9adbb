package swarm

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestPoolIsTheFirstThatIsFree(t *testing.T) {
	for used, want := range map[string]string{
		"192.168.1.2 fd00::1 example.com": "10.80.0.0/12",
		"10.0.0.0/16 10.197.0.1":          "10.80.0.0/12",
		"10.95.255.255 10.110.0.0/20":     "10.112.0.0/12",
		"10.64.0.0/10 10.128.0.0/9":       "10.0.0.0/12",
		"10.0.0.0/8 100.70.1.2":           "100.80.0.0/12",
		"10.0.0.0/8 100.64.0.0/10":        "10.80.0.0/12",
	} {
		if got := choosePool(parseNetworks(strings.Fields(used))); got.String() != want {
			t.Errorf("the pool beside %s is %s, want %s", used, got, want)
		}
	}
}

func TestPoolOverlapsNoRoute(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for range 300 {
		used := []netip.Prefix{netip.MustParsePrefix("100.64.0.0/10")}
		for range random.IntN(120) {
			addr := netip.AddrFrom4([4]byte{10, byte(random.Uint32()), byte(random.Uint32())})
			used = append(used, netip.PrefixFrom(addr, 15+random.IntN(18)).Masked())
		}
		if pool := choosePool(used); slices.ContainsFunc(used, pool.Overlaps) || pool != pool.Masked() {
			t.Fatalf("the pool beside %s is %s", used, pool)
		}
	}
}

package hostnet

import (
	"net/netip"
	"slices"
	"testing"
)

func TestRoutesOfAllTablesAreRead(t *testing.T) {
	const trie = `Id 52:
  |-- 100.101.102.103
     /32 universe UNICAST
Main:
  +-- 0.0.0.0/0 3 0 5
     |-- 0.0.0.0
        /0 universe UNICAST
     +-- 10.0.0.0/24 2 0 2
        |-- 10.0.0.0
           /24 link UNICAST
           /8 universe UNICAST
Local:
     |-- 127.0.0.0
        /8 host LOCAL
     |-- 128.0.0.0
        /1 universe UNICAST
     |-- 10.3.0.1
        /32 host LOCAL
     |-- 10.0.0.0
        /24 link UNICAST
`
	var want []netip.Prefix
	for _, text := range []string{"10.0.0.0/8", "100.101.102.103/32"} {
		want = append(want, netip.MustParsePrefix(text))
	}
	if got := networksOf(parseRoutes(trie)); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

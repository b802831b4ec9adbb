package portpb

import (
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"
)

func TestParseRange(t *testing.T) {
	for text, want := range map[string]string{
		"2222": "2222/tcp", "1-65535/udp": "1-65535/udp", "7-7/tcp": "7/tcp",
		"": "", "0": "", "65536": "", "9-8": "", "-8": "", "8-": "", "8/": "", "8/sctp": "", "+8": "", "1-2-3": "",
	} {
		got := ""
		if r, err := ParseRange(text); err == nil {
			got = r.Label()
		}
		if got != want {
			t.Errorf("%q is %q, want %q", text, got, want)
		}
	}
}

func TestRangesAreSetsOfPorts(t *testing.T) {
	const highest = 20
	rapid.Check(t, func(t *rapid.T) {
		var ranges []*Range
		want := map[string]*[highest + 2]bool{"tcp": {}, "udp": {}}
		for range rapid.IntRange(1, 12).Draw(t, "changes") {
			r := &Range{Protocol: rapid.SampledFrom([]string{"tcp", "udp"}).Draw(t, "protocol")}
			r.First = rapid.Uint32Range(1, highest).Draw(t, "first")
			r.Last = rapid.Uint32Range(r.First, highest).Draw(t, "last")
			if parsed, err := ParseRange(r.Label()); err != nil || !proto.Equal(parsed, r) {
				t.Fatalf("%s is parsed as %v: %v", r.Label(), parsed, err)
			}
			opens := rapid.Bool().Draw(t, "opens")
			if opens {
				ranges = Union(ranges, []*Range{r})
			} else {
				ranges = Without(ranges, []*Range{r})
			}
			for number := r.First; number <= r.Last; number++ {
				want[r.Protocol][number] = opens
			}
		}
		for protocol, open := range want {
			for number, isOpen := range open {
				if Contains(ranges, protocol, uint32(number)) != isOpen {
					t.Fatalf("%d/%s is wrong in %v", number, protocol, ranges)
				}
			}
		}
		if len(Union(ranges, nil)) != len(ranges) {
			t.Fatalf("some of %v overlap or touch", ranges)
		}
	})
}

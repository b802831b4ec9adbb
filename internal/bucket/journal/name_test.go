package journal

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestNamesSortBySequenceAndComeBack(t *testing.T) {
	number := rapid.Uint64Range(0, 999_999_999_999)
	name := rapid.Custom(func(r *rapid.T) Name {
		segment := Segment{number.Draw(r, "first"), int64(number.Draw(r, "base time")), rapid.StringMatching(`[0-9A-Z]{26}`).Draw(r, "ID")}
		return Name{segment, number.Draw(r, "sequence"), rapid.Uint64().Draw(r, "generation"), int64(number.Draw(r, "time"))}
	})
	rapid.Check(t, func(r *rapid.T) {
		a, b := name.Draw(r, "a"), name.Draw(r, "b")
		if parsed, ok := ParseName(a.String()); !ok || parsed != a {
			r.Fatalf("%s comes back as %v", a, parsed)
		}
		if a.Segment.Sequence < b.Segment.Sequence && a.String() >= b.String() {
			r.Fatalf("a store would list %s before %s", b, a)
		}
	})
}

func TestOtherNamesAreNoEntries(t *testing.T) {
	const segment = "000000000001-5-BASE"
	for _, text := range []string{
		"", segment, segment + "/", segment + "/1-1-1", segment + "/000000000001-1-1 (copy)", segment + "/000000000001-1-+1",
		"../" + segment + "/000000000001-1-1", segment + "/../000000000001-1-1", segment + "/x/000000000001-1-1",
	} {
		if name, ok := ParseName(text); ok {
			t.Errorf("%q is taken for %v", text, name)
		}
	}
}

// Each writer goes on from the last entry that it has seen, while uploads that earlier ones have given up still arrive.
func TestEntriesOfReplacedWritersAreIgnored(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		var want, all []Name
		for generation := range rapid.Uint64Range(1, 5).Draw(r, "writers") {
			if generation > 0 {
				for i := range rapid.Uint64Range(0, 3).Draw(r, "late entries") {
					all = append(all, Name{Sequence: uint64(len(want)) + i, Generation: generation - 1})
				}
			}
			for range rapid.IntRange(1, 4).Draw(r, "entries") {
				want = append(want, Name{Sequence: uint64(len(want)), Generation: generation})
			}
		}
		all = rapid.Permutation(append(all, want...)).Draw(r, "listing")
		if got := withoutStale(all); !slices.Equal(got, want) {
			r.Fatalf("got %v, want %v", got, want)
		}
	})
}

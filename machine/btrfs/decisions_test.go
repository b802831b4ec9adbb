package btrfs

import (
	"math/rand/v2"
	"testing"

	"waypoint/internal/diskspace"
	"waypoint/internal/sendstream"
)

func TestAnImageLeavesRoomOnItsHost(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		host := diskspace.Usage{Size: gib + random.Uint64N(200*gib)}
		host.Free = random.Uint64N(host.Size)
		size, limit := random.Uint64N(50*gib), random.Uint64N(2)*random.Uint64N(50*gib)
		largest := largestSize(size, limit, host)
		takesReserve := largest > size && host.Free-(largest-size) < host.Reserve()
		passesLimit := limit != 0 && largest > max(size, limit)
		if largest < size || largest-size > host.Free || takesReserve || passesLimit {
			t.Fatalf("%d bytes may become %d, with the limit %d on %+v", size, largest, limit, host)
		}
		if mayRescue(size, limit, host) && host.Free < gib/2 {
			t.Fatalf("a rescue may take the last room of %+v", host)
		}
		assigned := random.Uint64N(size + 1)
		wanted := wantedSize(size, assigned)
		if wanted < max(size, assigned+gib) || wantedSize(wanted, assigned) != wanted {
			t.Fatalf("%d bytes with %d assigned should become %d", size, assigned, wanted)
		}
	}
}

func TestVersionsAreCompared(t *testing.T) {
	cases := map[string]bool{"5.10.0-33-amd64": true, "5.4.0": false, "6.2\n": true, "4.18": false, "": false}
	for text, want := range cases {
		if got := isAtLeast(text, 5, 10); got != want {
			t.Errorf("%q is at least 5.10: %v", text, got)
		}
	}
}

func TestAnOutlineFollowsRenames(t *testing.T) {
	at := commandAt
	rename := func(from, to string) sendstream.Command {
		return at(sendstream.CmdRename, from).With(sendstream.AttrPathTo, []byte(to))
	}
	for name, c := range map[string]struct {
		later []sendstream.Command
		want  string // empty if there is no outline
	}{
		"no rename":           {nil, "a/b/file"},
		"the file":            {[]sendstream.Command{rename("a/b/file", "c")}, "c"},
		"directories":         {[]sendstream.Command{rename("a/b", "o1"), rename("a", "x"), rename("o1", "x/y")}, "x/y/file"},
		"a similar name":      {[]sendstream.Command{rename("a/b/fil", "c"), at(sendstream.CmdUnlink, "a/b/file2")}, "a/b/file"},
		"a name that is used": {[]sendstream.Command{rename("a", "x"), rename("y", "a"), at(sendstream.CmdUnlink, "a/b/file")}, "x/b/file"},
		"a removed name":      {[]sendstream.Command{at(sendstream.CmdUnlink, "a/b/file")}, ""},
		"a replaced name":     {[]sendstream.Command{rename("c", "a/b/file")}, ""},
	} {
		var got string
		o := newOutline(append([]sendstream.Command{rename("a", "earlier"), at(sendstream.CmdUpdateExtent, "a/b/file")}, c.later...))
		if o != nil {
			got = o.files[1]
		}
		if got != c.want {
			t.Errorf("%s: the file is %q, want %q", name, got, c.want)
		}
	}
}

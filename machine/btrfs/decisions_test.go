package btrfs

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"testing"

	"waypoint/errs"
	"waypoint/internal/diskspace"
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
	at := func(kind uint16, path string) command { return command{kind, []attribute{{attrPath, []byte(path)}}} }
	rename := func(from, to string) command { return at(cmdRename, from).with(attrPathTo, []byte(to)) }
	for name, c := range map[string]struct {
		later []command
		want  string // empty if there is no outline
	}{
		"no rename":           {nil, "a/b/file"},
		"the file":            {[]command{rename("a/b/file", "c")}, "c"},
		"directories":         {[]command{rename("a/b", "o1"), rename("a", "x"), rename("o1", "x/y")}, "x/y/file"},
		"a similar name":      {[]command{rename("a/b/fil", "c"), at(cmdUnlink, "a/b/file2")}, "a/b/file"},
		"a name that is used": {[]command{rename("a", "x"), rename("y", "a"), at(cmdUnlink, "a/b/file")}, "x/b/file"},
		"a removed name":      {[]command{at(cmdUnlink, "a/b/file")}, ""},
		"a replaced name":     {[]command{rename("c", "a/b/file")}, ""},
	} {
		var got string
		o := newOutline(append([]command{rename("a", "earlier"), at(cmdUpdateExtent, "a/b/file")}, c.later...))
		if o != nil {
			got = o.files[1]
		}
		if got != c.want {
			t.Errorf("%s: the file is %q, want %q", name, got, c.want)
		}
	}
}

func FuzzStream(f *testing.F) {
	f.Add(StreamThatWrites("a", "b", "c")[len(streamHeader):])
	f.Add(encode(holeCommand("a", 1, 2), command{kind: cmdEnd})[len(streamHeader):])
	f.Add([]byte("\xff\xff\xff\xff\x0f\x00\x00\x00\x00\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		// The second stream has the data as attributes under a right checksum, which the fuzzer would not find.
		sealed := binary.LittleEndian.AppendUint32(nil, uint32(len(data)))
		sealed = append(append(sealed, cmdEnd, 0, 0, 0, 0, 0), data...)
		binary.LittleEndian.PutUint32(sealed[6:], checksum(sealed))
		for _, body := range [][]byte{data, sealed} {
			stream := append([]byte(streamHeader), body...)
			var commands []command
			err := readStream(bytes.NewReader(stream), func(c command) error {
				commands = append(commands, c.clone())
				return nil
			})
			if err != nil && !errs.Is(err, errs.Invalid) && !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Fatalf("the error %v has no known kind", err)
			}
			if err == nil && !bytes.HasPrefix(stream, encode(commands...)) {
				t.Fatalf("%q is written differently", stream)
			}
		}
	})
}

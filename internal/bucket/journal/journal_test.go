package journal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/copiespb"
	"waypoint/api/journalpb"
	"waypoint/internal/bucket"
	"waypoint/test/must"
	"waypoint/test/s3"
)

// written is a journal with the volumes "files" and "rows". The entry with the index i has the time of i*10 seconds.
type written struct {
	*testing.T
	Journal
	store *s3.Store
	names []Name
}

func newWritten(t *testing.T) *written {
	store := s3.StartInMemory(t, "127.0.0.1:0")
	identity, err := bucket.NewIdentity()
	must.NoError(t, err)
	client, err := bucket.New(
		&backuppb.Store{Bucket: s3.Bucket, Endpoint: store.Endpoint, Region: s3.Region, Ca: store.CA},
		&bucketpb.Secrets{AccessKeyId: s3.AccessKeyID, SecretAccessKey: s3.SecretAccessKey, Identity: identity}, "own")
	must.NoError(t, err)
	return &written{T: t, Journal: Journal{Client: client, Folder: "own", Project: "shop", Workspace: "default"}, store: store}
}

func timeOf(index int) time.Time { return time.Unix(1_800_000_000+10*int64(index), 0) }

// next returns the next entry. With the ID of a base, it begins a segment.
func (w *written) next(baseID string) Entry {
	index := len(w.names)
	e := Entry{Name: Name{Sequence: uint64(index) + 1, Generation: 1, Millis: Millis(timeOf(index))}, Entry: &journalpb.Entry{Chain: 1}}
	if index > 0 {
		e.Name.Segment = w.names[index-1].Segment
		e.Parent = w.names[index-1].String()
	}
	if baseID != "" {
		e.Name.Segment = Segment{Sequence: e.Name.Sequence, Millis: e.Name.Millis, BaseID: baseID}
	}
	for _, id := range []string{"files", "rows"} {
		parent, round := &copiespb.Round{Sequence: uint64(index)}, &copiespb.Round{Sequence: uint64(index) + 1}
		e.Volumes = append(e.Volumes, &journalpb.Volume{Id: id, Name: id, Parent: parent, Round: round})
	}
	return e
}

func (w *written) put(e Entry) {
	_, err := w.Write(w.Context(), e, func(v *journalpb.Volume, stream io.Writer) error {
		_, err := fmt.Fprint(stream, v.GetName(), e.Name.Sequence)
		return err
	})
	must.NoError(w, err)
	w.names = append(w.names, e.Name)
}

// add writes an entry for each of some bases, which are mostly empty.
func (w *written) add(baseIDs ...string) {
	for _, id := range baseIDs {
		w.put(w.next(id))
	}
}

func (w *written) raw(name Name) []byte {
	object, err := w.store.Backend.GetObject(s3.Bucket, w.object(name), nil)
	must.NoError(w, err)
	content, err := io.ReadAll(object.Contents)
	must.NoError(w, err)
	return content
}

func (w *written) putRaw(name Name, content []byte) {
	_, err := w.store.Backend.PutObject(s3.Bucket, w.object(name), map[string]string{}, bytes.NewReader(content), int64(len(content)), nil)
	must.NoError(w, err)
}

// follow returns the chain from the entry with an index up to the time of another.
func (w *written) follow(base, until int) Chain {
	chain, err := w.Follow(w.Context(), w.names[base].Segment, timeOf(until))
	must.NoError(w, err)
	return chain
}

// replay returns the streams of the volume "rows", each with a period once it is verified.
func (w *written) replay(base, last int) (string, error) {
	var got strings.Builder
	err := w.Replay(w.Context(), w.names[base].Segment, w.names[last], &journalpb.Join{Id: "rows"}, &got, func() error { return got.WriteByte('.') })
	return got.String(), err
}

func TestAChainLeadsThroughItsBases(t *testing.T) {
	w := newWritten(t)
	w.add("A", "", "", "B", "", "")
	if chain := w.follow(0, 4); len(chain.Entries) != 5 || chain.Fault != nil || chain.IsCut {
		t.Errorf("the chain from the first base is %+v", chain)
	}
	for base, want := range map[int]string{0: "rows2.rows3.rows4.rows5.", 3: "rows5."} {
		if got, err := w.replay(base, 4); got != want || err != nil {
			t.Errorf("from entry %d, the streams are %q: %v", base, got, err)
		}
	}
	if last, err := w.Last(t.Context(), w.names[3].Segment); last.Name != w.names[5] || last.GetParent() != w.names[4].String() {
		t.Errorf("the last entry is %v: %v", last, err)
	}
	must.NoError(t, w.Delete(t.Context(), w.names[0].Segment))
	if chain := w.follow(3, 9); len(chain.Entries) != 3 || chain.Fault != nil {
		t.Errorf("without the first segment, the chain is %+v", chain)
	}
}

func TestAChainEndsWhereAnotherBegins(t *testing.T) {
	w := newWritten(t)
	w.add("A", "")
	first := w.next("B")
	first.Parent = ""
	w.put(first)
	w.add("")
	for _, until := range []int{1, 3} {
		if chain := w.follow(0, until); len(chain.Entries) != 2 || chain.Fault != nil || !chain.IsCut {
			t.Errorf("up to entry %d, the chain is %+v", until, chain)
		}
	}
}

func TestABadObjectIsNamedAndEndsTheChain(t *testing.T) {
	const bad = 2
	faults := map[string]func(*written){
		"missing":  func(w *written) { must.NoError(w, w.Client.Delete(w.Context(), w.object(w.names[bad]))) },
		"empty":    func(w *written) { w.putRaw(w.names[bad], nil) },
		"repeated": func(w *written) { w.putRaw(w.names[bad], w.raw(w.names[bad-1])) },
		"of another workspace": func(w *written) {
			other := &written{T: w.T, Journal: w.Journal, store: w.store}
			other.Workspace = "staging"
			other.add("A", "", "")
			w.putRaw(w.names[bad], other.raw(w.names[bad]))
		},
		"encrypted by a stranger": func(w *written) {
			stranger := newWritten(w.T)
			stranger.names = w.names[:bad]
			var forged bytes.Buffer
			e := stranger.next("")
			must.NoError(w, stranger.encode(&forged, e.Name, e.Entry, func(*journalpb.Volume, io.Writer) error { return nil }))
			must.NoError(w, w.Client.Put(w.Context(), w.object(w.names[bad]), &forged))
		},
		"not compressed": func(w *written) {
			must.NoError(w, w.Client.Put(w.Context(), w.object(w.names[bad]), strings.NewReader("text")))
		},
	}
	for name, damage := range faults {
		t.Run(name, func(t *testing.T) {
			w := newWritten(t)
			w.add("A", "", "", "", "B", "")
			damage(w)
			chain := w.follow(0, 5)
			object := fmt.Sprintf("own/journal/shop/default/%s/%012d-", w.names[0].Segment, bad+1)
			if len(chain.Entries) != bad || !IsFault(chain.Fault) || !strings.Contains(chain.Fault.Error(), object) {
				t.Errorf("the chain has %d entries and the fault %v", len(chain.Entries), chain.Fault)
			}
			if got, err := w.replay(0, 3); !IsFault(err) || strings.Count(got, ".") >= bad {
				t.Errorf("a replay across it gives %q: %v", got, err)
			}
			if later := w.follow(4, 5); len(later.Entries) != 2 || later.Fault != nil {
				t.Errorf("the chain from the next base is %+v", later)
			}
		})
	}
}

func TestNoChangeOfAnEntryPasses(t *testing.T) {
	w := newWritten(t)
	e := w.next("A")
	var sound bytes.Buffer
	must.NoError(t, w.encode(&sound, e.Name, e.Entry, func(_ *journalpb.Volume, stream io.Writer) error {
		_, err := io.CopyN(stream, rand.NewChaCha8([32]byte{}), 300)
		return err
	}))
	streams := func(object []byte) (string, error) {
		var all strings.Builder
		decoded, err := w.decode(bytes.NewReader(object), e.Name, func(_ *journalpb.Volume, stream io.Reader) error {
			_, err := io.Copy(&all, stream)
			return err
		})
		return fmt.Sprint(decoded.GetVolumes(), all.String()), err
	}
	want, err := streams(sound.Bytes())
	must.NoError(t, err)
	rapid.Check(t, func(r *rapid.T) {
		object := bytes.Clone(sound.Bytes())
		object[rapid.IntRange(0, len(object)-1).Draw(r, "offset")] ^= rapid.Byte().Draw(r, "bits")
		object = object[:len(object)-rapid.IntRange(0, len(object)).Draw(r, "bytes cut off")]
		if got, err := streams(object); !errors.Is(err, bucket.ErrDamaged) && got != want {
			r.Fatalf("a changed entry gives other data, and the error %v", err)
		}
	})
}

func TestABucketThatIsAwayIsNoDamage(t *testing.T) {
	w := newWritten(t)
	w.add("A")
	w.store.SetReachable(false)
	if _, err := w.Read(t.Context(), w.names[0], nil); err == nil || IsFault(err) {
		t.Errorf("the error is %v", err)
	}
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

func TestMemoryDoesNotGrowWithAnEntry(t *testing.T) {
	w := newWritten(t)
	const size, allowed = 48 << 20, 16 << 20
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	e := w.next("A")
	_, err := w.Write(t.Context(), e, func(_ *journalpb.Volume, stream io.Writer) error {
		_, err := io.CopyN(stream, zeros{}, size/2)
		return err
	})
	must.NoError(t, err)
	var read int64
	_, err = w.Read(t.Context(), e.Name, func(_ *journalpb.Volume, stream io.Reader) error {
		n, err := io.Copy(io.Discard, stream)
		read += n
		return err
	})
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; err != nil || read != size || allocated > allowed {
		t.Errorf("%d bytes came back, for %d bytes of memory: %v", read, allocated, err)
	}
}

func TestALargeEntryNeedsTime(t *testing.T) {
	w := newWritten(t)
	large := make([]byte, SmallBytes)
	_, err := w.Write(t.Context(), w.next("A"), func(_ *journalpb.Volume, stream io.Writer) error {
		_, err := stream.Write(large)
		return err
	})
	if segments, _ := w.Segments(t.Context()); !errors.Is(err, ErrTooLarge) || len(segments) > 0 {
		t.Errorf("the error is %v, and the bucket has %v", err, segments)
	}
	out := &sectionWriter{w: io.Discard, growsUntil: time.Now().Add(time.Hour)}
	for i := 1; i <= MaxBytes/SmallBytes; i++ {
		if _, err := out.Write(large); errors.Is(err, ErrTooLarge) != (i == MaxBytes/SmallBytes) {
			t.Fatalf("with time enough, part %d gives %v", i, err)
		}
	}
}

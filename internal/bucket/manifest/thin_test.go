package manifest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/internal/bucket"
	"waypoint/internal/ids"
	"waypoint/test/must"
	"waypoint/test/s3"
)

func TestThinningAfterEachManifestKeepsWhatThinningOnceWould(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		at := time.Unix(1_800_000_000, 0)
		var all, kept []Ref
		for _, minutes := range rapid.SliceOfN(rapid.IntRange(1, 3000), 50, 100).Draw(r, "minutes") {
			at = at.Add(time.Duration(minutes) * time.Minute)
			ref := Ref{ID: ids.At(at)}
			all, kept = slices.Insert(all, 0, ref), slices.Insert(kept, 0, ref)
			keep := toKeep(kept)
			kept = slices.DeleteFunc(kept, func(ref Ref) bool { return !keep[ref] })
		}
		isBounded := len(kept) <= keepNewest+keepHours+keepDays+keepWeeks
		if !isBounded || !slices.Equal(kept[:keepNewest], all[:keepNewest]) || len(kept) != len(toKeep(all)) {
			r.Fatalf("of %v, it keeps %v", all, kept)
		}
	})
}

func TestThinRemovesLeftoversButNoWriteInProgress(t *testing.T) {
	store, ctx := s3.Start(t, "127.0.0.1:0"), t.Context()
	identity, err := bucket.NewIdentity()
	must.NoError(t, err)
	c, err := bucket.New(
		&backuppb.Store{Bucket: s3.Bucket, Endpoint: store.Endpoint, Region: s3.Region, Ca: store.CA},
		&bucketpb.Secrets{AccessKeyId: s3.AccessKeyID, SecretAccessKey: s3.SecretAccessKey, Identity: identity}, "own")
	must.NoError(t, err)
	var want, got []string
	const last = keepNewest + 3
	for i := range last + 1 {
		ref := Ref{Folder: "own", ID: ids.At(time.Unix(1_800_000_000+int64(i), 0))}
		if i == 0 || i == last {
			must.NoError(t, c.Put(ctx, ref.archive(), strings.NewReader("state")))
		} else {
			must.NoError(t, Write(ctx, c, "own", &checkpointpb.Manifest{Id: ref.ID}, strings.NewReader("state"), nil))
		}
		if i == last {
			want = append(want, ref.archive())
		} else if i >= last-keepNewest {
			want = append(want, ref.Name(), ref.archive(), ref.keyring())
		}
	}
	must.NoError(t, Thin(ctx, c, "own"))
	for object, err := range c.List(ctx, "own") {
		must.NoError(t, err)
		got = append(got, object.Name)
	}
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the bucket has %q, want %q", got, want)
	}
}

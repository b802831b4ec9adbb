package bucket_test

import (
	"net/http"
	"testing"
	"time"

	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/internal/bucket"
	"waypoint/test/must"
	"waypoint/test/s3"
)

func TestAStoreConfirmsOnlyItsOwnTime(t *testing.T) {
	store := s3.StartInMemory(t, "127.0.0.1:0")
	store.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
		w.WriteHeader(http.StatusForbidden) // S3 answers so to a wrong clock.
		return true
	})
	identity, err := bucket.NewIdentity()
	must.NoError(t, err)
	place := &backuppb.Store{Endpoint: store.Endpoint, Bucket: s3.Bucket, Ca: store.CA}
	client, err := bucket.New(place, &bucketpb.Secrets{Identity: identity, AccessKeyId: "id", SecretAccessKey: "secret"}, "")
	must.NoError(t, err)
	want := func(offset time.Duration, wantAgrees, wantAnswer bool) {
		t.Helper()
		agrees, hasAnswered := client.Remote().ConfirmsTime(t.Context(), time.Now().Add(offset), 5*time.Minute)
		if agrees != wantAgrees || hasAnswered != wantAnswer {
			t.Errorf("at an offset of %s, the store agrees: %v; it has answered: %v", offset, agrees, hasAnswered)
		}
	}
	want(0, true, true)
	want(time.Hour, false, true)
	want(-time.Hour, false, true)
	store.SetReachable(false)
	want(0, false, false)
}

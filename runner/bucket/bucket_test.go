package bucket_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
	remote "waypoint/internal/bucket"
	"waypoint/runner/bucket"
	"waypoint/runner/projectfile"
	"waypoint/test/must"
	"waypoint/test/s3"
)

// fakeStore answers as Amazon S3 documents it. Its bucket "acme" is in eu-west-1. It knows all keys but "gone", and "reader" cannot write.
type fakeStore struct {
	url      string
	requests atomic.Int32
}

func startFake(t *testing.T) *fakeStore {
	f := &fakeStore{}
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	f.url = server.URL
	return f
}

func (f *fakeStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.requests.Add(1)
	refuse := func(status int, code, more string) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, `<?xml version="1.0" encoding="UTF-8"?><Error><Code>`+code+"</Code><Message>No.\n</Message>"+more+"</Error>")
	}
	signature := r.Header.Get("Authorization")
	switch {
	case !strings.Contains(signature, "/eu-west-1/s3/aws4_request"):
		refuse(http.StatusBadRequest, "AuthorizationHeaderMalformed", "<Region>eu-west-1</Region>")
	case strings.Contains(signature, "Credential=gone/"):
		refuse(http.StatusForbidden, "InvalidAccessKeyId", "")
	case !strings.HasPrefix(r.URL.Path, "/acme/"):
		refuse(http.StatusNotFound, "NoSuchBucket", "")
	case r.Method == http.MethodPut && strings.Contains(signature, "Credential=reader/"):
		refuse(http.StatusForbidden, "AccessDenied", "")
	}
}

// store returns the right settings with a key, after the changes.
func (f *fakeStore) store(key string, changes ...func(*backuppb.Store)) *backuppb.Store {
	store := &backuppb.Store{Endpoint: f.url, Bucket: "acme", Path: "shop", Region: "eu-west-1"}
	if key != "" {
		store.AccessKeyId, store.SecretAccessKey = key, "secret of "+key
	}
	for _, change := range changes {
		change(store)
	}
	return store
}

func wrongRegion(s *backuppb.Store) { s.Region = "us-east-1" }
func wrongBucket(s *backuppb.Store) { s.Bucket = "amce" }
func otherPath(s *backuppb.Store)   { s.Path = "other" }
func unreachable(s *backuppb.Store) { s.Endpoint = "http://127.0.0.1:1" }

func TestOnlyALastingKeyThatWorksIsKept(t *testing.T) {
	f := startFake(t)
	const block, shell, temporary = projectfile.KeyInBlock, projectfile.KeyInEnvironment, projectfile.KeyIsTemporary
	old := f.store("old1")
	for name, c := range map[string]struct {
		update   bucket.Update
		key      string // "refused": the update fails
		text     string // in the note or the error
		requests int32
	}{
		"first":                      {bucket.Update{Wanted: f.store("new2"), KeySource: shell}, "new2", "", 1},
		"first, without a key":       {bucket.Update{Wanted: f.store("")}, "refused", "there is no key for s3://acme/shop", 0},
		"first, temporary":           {bucket.Update{Wanted: f.store("new2"), KeySource: temporary, SkipCheck: true}, "refused", "temporary", 0},
		"first, wrong region":        {bucket.Update{Wanted: f.store("new2", wrongRegion)}, "refused", `set region = "eu-west-1"`, 1},
		"first, cannot write":        {bucket.Update{Wanted: f.store("reader")}, "refused", "may not write there (AccessDenied: No)", 1},
		"first, unreachable":         {bucket.Update{Wanted: f.store("new2", unreachable)}, "refused", "-skip-store-check", 0},
		"first, not checked":         {bucket.Update{Wanted: f.store("gone"), SkipCheck: true}, "gone", "", 0},
		"no bucket":                  {bucket.Update{Wanted: f.store("new2", wrongBucket)}, "refused", "no bucket amce", 1},
		"no bucket yet":              {bucket.Update{Wanted: f.store("new2", wrongBucket), CreatesBucket: true}, "new2", "", 1},
		"same key":                   {bucket.Update{Wanted: f.store("old1"), KeySource: shell, Stored: old}, "old1", "", 0},
		"no key here":                {bucket.Update{Wanted: f.store(""), KeySource: shell, Stored: old}, "old1", "", 0},
		"new key in the shell":       {bucket.Update{Wanted: f.store("new2"), KeySource: shell, Stored: old}, "new2", "...new2 from AWS_ACCESS_KEY_ID replaces the key ...old1", 1},
		"new key in the block":       {bucket.Update{Wanted: f.store("new2"), KeySource: block, Stored: old}, "new2", "the key changes", 1},
		"temporary key in the shell": {bucket.Update{Wanted: f.store("new2"), KeySource: temporary, Stored: old}, "old1", "the stored key stays", 0},
		"foreign key in the shell":   {bucket.Update{Wanted: f.store("reader"), KeySource: shell, Stored: old}, "old1", "the stored key stays", 1},
		"wrong key in the block":     {bucket.Update{Wanted: f.store("gone"), KeySource: block, Stored: old}, "refused", "does not accept the key ...gone", 1},
		"new path":                   {bucket.Update{Wanted: f.store("", otherPath), Stored: old}, "old1", "", 1},
		"new, wrong region":          {bucket.Update{Wanted: f.store("", wrongRegion), Stored: old}, "refused", "not in region us-east-1", 1},
		"new endpoint":               {bucket.Update{Wanted: f.store("", unreachable), Stored: old}, "refused", "there is no key", 0},
		"stored key is not told":     {bucket.Update{Wanted: f.store("new2"), KeySource: shell, Stored: old.Public()}, "new2", "replaces the stored one", 1},
		"not told, and temporary":    {bucket.Update{Wanted: f.store("new2"), KeySource: temporary, Stored: old.Public()}, "", "the stored key stays", 0},
	} {
		f.requests.Store(0)
		decision, err := c.update.Decide(t.Context())
		key, text := decision.Store.GetAccessKeyId(), decision.Note
		if err != nil {
			key, text = "refused", err.Error()
		} else if !proto.Equal(decision.Store.Public(), c.update.Wanted.Public()) {
			t.Errorf("%s: the store is %v", name, decision.Store)
		}
		if key != c.key || !strings.Contains(text, c.text) || c.text == "" && text != "" || strings.Contains(text, "secret of") || f.requests.Load() != c.requests {
			t.Errorf("%s: got key %q and %q after %d requests, want %q and %q after %d", name, key, text, f.requests.Load(), c.key, c.text, c.requests)
		}
	}
}

func TestCheckFindsWhatResticWouldRetry(t *testing.T) {
	f := startFake(t)
	for store, want := range map[*backuppb.Store]string{
		f.store("reader"):           "",
		f.store("key", wrongBucket): "",
		f.store("key", wrongRegion): `set region = "eu-west-1"`,
		f.store("gone"):             "does not accept",
		f.store("key", unreachable): "cannot reach",
	} {
		if err := remote.Check(t.Context(), store); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", store, err, want)
		}
	}
}

// TestStoreAcceptsTheSignatures has a path that must be escaped. Under "make test-current", the store checks signatures.
func TestStoreAcceptsTheSignatures(t *testing.T) {
	running := s3.Start(t, "127.0.0.1:0")
	store := &backuppb.Store{
		Endpoint: running.Endpoint, Bucket: s3.Bucket, Path: "a=b/c+d@e", Region: s3.Region, AccessKeyId: s3.AccessKeyID, SecretAccessKey: s3.SecretAccessKey,
	}
	update := bucket.Update{Wanted: store, Folder: store.GetPath()}
	if _, err := update.Decide(t.Context()); err == nil || !strings.Contains(err.Error(), `set "ca"`) {
		t.Errorf("without the certificate: %v", err)
	}
	store.Ca = running.CA
	_, err := update.Decide(t.Context())
	must.NoError(t, err)
	must.NoError(t, remote.Check(t.Context(), store))
	store.AccessKeyId = "WRONG"
	if _, err := update.Decide(t.Context()); err == nil || !strings.Contains(err.Error(), "does not accept the key ...RONG") {
		t.Errorf("with a wrong key: %v", err)
	}
}

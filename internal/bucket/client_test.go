package bucket_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/errs"
	"waypoint/internal/bucket"
	"waypoint/test/must"
	"waypoint/test/s3"
)

// newClient returns a client with a new identity that writes in root/own.
func newClient(t *testing.T, running *s3.Store) *bucket.Client {
	identity, err := bucket.NewIdentity()
	must.NoError(t, err)
	store := &backuppb.Store{Endpoint: running.Endpoint, Ca: running.CA, Region: s3.Region, Bucket: s3.Bucket, Path: "root"}
	secrets := &bucketpb.Secrets{AccessKeyId: s3.AccessKeyID, SecretAccessKey: s3.SecretAccessKey, Identity: identity}
	client, err := bucket.New(store, secrets, "own")
	must.NoError(t, err)
	return client
}

func read(t *testing.T, c *bucket.Client, name string) ([]byte, error) {
	object, err := c.Get(t.Context(), name)
	if err != nil {
		return nil, err
	}
	defer object.Close()
	return io.ReadAll(object)
}

func TestObjectsComeBackWholeOrNotAtAll(t *testing.T) {
	c := newClient(t, s3.Start(t, "127.0.0.1:0"))
	must.NoError(t, c.Try(t.Context()))
	for _, size := range []int{0, 70_000, 9 << 20} {
		content := make([]byte, size)
		_, _ = rand.Read(content)
		broken := io.MultiReader(bytes.NewReader(content), iotest.ErrReader(io.ErrUnexpectedEOF))
		if err := c.Put(t.Context(), "own/a:b", broken); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("a broken source of %d bytes: %v", size, err)
		}
		if _, err := c.Stat(t.Context(), "own/a:b"); !errs.Is(err, errs.NotFound) {
			t.Errorf("after a broken source of %d bytes: %v", size, err)
		}
		must.NoError(t, c.Put(t.Context(), "own/a:b", bytes.NewReader(content)))
		if got, err := read(t, c, "own/a:b"); err != nil || !bytes.Equal(got, content) {
			t.Errorf("got %d of %d bytes: %v", len(got), size, err)
		}
		must.NoError(t, c.Delete(t.Context(), "own/a:b"))
	}
	if folders, err := c.Folders(t.Context(), ""); !slices.Equal(folders, []string{"own"}) {
		t.Errorf("the folders are %q: %v", folders, err)
	}
	for _, name := range []string{"other/a", "own2/a", "own/../other/a", "/a"} {
		putErr := c.Put(t.Context(), name, strings.NewReader("text"))
		if !errs.Is(putErr, errs.PermissionDenied) || !errs.Is(c.Delete(t.Context(), name), errs.PermissionDenied) {
			t.Errorf("%s can be changed", name)
		}
	}
}

func putRaw(t *testing.T, store *s3.Store, name string, content []byte) {
	_, err := store.Backend.PutObject(s3.Bucket, name, map[string]string{}, bytes.NewReader(content), int64(len(content)), nil)
	must.NoError(t, err)
}

func TestFailuresAreToldApart(t *testing.T) {
	store := s3.StartInMemory(t, "127.0.0.1:0")
	c := newClient(t, store)
	must.NoError(t, c.Put(t.Context(), "own/a", strings.NewReader(strings.Repeat("secret", 30_000))))
	if _, err := read(t, newClient(t, store), "own/a"); !errors.Is(err, bucket.ErrOtherKey) {
		t.Errorf("with another identity: %v", err)
	}
	object, err := store.Backend.GetObject(s3.Bucket, "root/own/a", nil)
	must.NoError(t, err)
	raw, err := io.ReadAll(object.Contents)
	if err != nil || bytes.Contains(raw, []byte("secret")) {
		t.Fatalf("the store can read the object: %v", err)
	}
	for _, size := range []int{0, 50, len(raw) / 2, len(raw) - 1} {
		putRaw(t, store, "root/own/a", raw[:size])
		if _, err := read(t, c, "own/a"); !errors.Is(err, bucket.ErrDamaged) {
			t.Errorf("cut to %d bytes: %v", size, err)
		}
	}
	store.SetReachable(false)
	if _, err := read(t, c, "own/a"); !errs.Is(err, errs.Unavailable) {
		t.Errorf("without the store: %v", err)
	}
}

func TestListHasAllPages(t *testing.T) {
	store := s3.StartInMemory(t, "127.0.0.1:0")
	var want, got []string
	for i := range 1010 {
		want = append(want, fmt.Sprintf("own/%04d", i))
		putRaw(t, store, "root/"+want[i], nil)
	}
	putRaw(t, store, "root/owner/a", nil)
	for object, err := range newClient(t, store).List(t.Context(), "own") {
		must.NoError(t, err)
		got = append(got, object.Name)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %d names, want %d", len(got), len(want))
	}
}

// The value is from "openssl dgst -sha256 -hmac".
func TestPasswordsNeverChange(t *testing.T) {
	place := bucketpb.Place{Folder: "f", Kind: bucketpb.Volumes, Project: "p", Workspace: "w", Name: "n"}
	got := bucket.Password(&bucketpb.Secrets{Identity: "identity"}, place)
	if got != "3a13cff012512ea63b5176e0e062b67a661c3122ecfb6efd4bc832ad28466a8a" {
		t.Errorf("the password is %s", got)
	}
}

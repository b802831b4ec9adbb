package s3

import (
	"encoding/xml"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/internal/bucket"
	"waypoint/test/must"
)

// This file changes the bucket through the API, so it works with SeaweedFS too.

// Client returns a client for the whole bucket. It has a listener of its own, which no fault affects, because the store's
// may be in another network namespace.
func (s *Store) Client(t testing.TB) *bucket.Client {
	server := httptest.NewServer(s.handler)
	t.Cleanup(server.Close)
	identity, err := bucket.NewIdentity()
	must.NoError(t, err)
	store := &backuppb.Store{Endpoint: server.URL, Region: Region, Bucket: Bucket}
	c, err := bucket.New(store, &bucketpb.Secrets{AccessKeyId: AccessKeyID, SecretAccessKey: SecretAccessKey, Identity: identity}, "")
	must.NoError(t, err)
	return c
}

func send(t testing.TB, c *bucket.Client, request bucket.Request) {
	t.Helper()
	resp, err := c.Remote().Send(t.Context(), request)
	must.NoError(t, err)
	must.NoError(t, resp.Body.Close())
}

// KeepVersions turns on the versioning of the bucket.
func (s *Store) KeepVersions(t testing.TB) {
	t.Helper()
	body := xml.Header + "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
	send(t, s.Client(t), bucket.NewRequest(http.MethodPut, "", url.Values{"versioning": {""}}, []byte(body)))
}

// Fill puts each file into the bucket.
func (s *Store) Fill(t testing.TB, files fs.FS) {
	t.Helper()
	c := s.Client(t)
	must.NoError(t, fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(files, name)
		send(t, c, bucket.NewRequest(http.MethodPut, name, nil, content))
		return err
	}))
}

// DeleteAll deletes the objects whose names pass a test, or all for nil. It returns how many those were.
func (s *Store) DeleteAll(t testing.TB, selects func(name string) bool) int {
	t.Helper()
	c := s.Client(t)
	var names []string
	for object, err := range c.List(t.Context(), "") {
		must.NoError(t, err)
		if selects == nil || selects(object.Name) {
			names = append(names, object.Name)
		}
	}
	for _, name := range names {
		send(t, c, bucket.NewRequest(http.MethodDelete, name, nil, nil))
	}
	return len(names)
}

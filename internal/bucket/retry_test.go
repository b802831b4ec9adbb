package bucket_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"waypoint/errs"
	"waypoint/test/must"
	"waypoint/test/s3"
)

func TestAStoreThatFailsSomeRequestsFailsNoCall(t *testing.T) {
	t.Parallel()
	store := s3.Start(t, "127.0.0.1:0")
	store.FailSome(5, 1)
	c := newClient(t, store)
	var downloaded atomic.Uint64
	c.Remote().CountDownloads(&downloaded)
	content := make([]byte, 200_000)
	_, _ = rand.Read(content)
	const objects = 15
	for i := range objects {
		name := fmt.Sprint("own/", i)
		must.NoError(t, c.Put(t.Context(), name, bytes.NewReader(content)))
		if got, err := read(t, c, name); err != nil || !bytes.Equal(got, content) {
			t.Fatalf("got %d bytes of %s: %v", len(got), name, err)
		}
		_, err := c.Folders(t.Context(), "")
		must.NoError(t, err)
	}
	// A download that began anew would add half an object.
	if extra := int(downloaded.Load()) - objects*len(content); extra < 0 || extra > len(content)/4 || store.Failures() < 5 {
		t.Errorf("%d failures have cost %d bytes", store.Failures(), extra)
	}
}

func TestTheEndOfAnUploadIsRepeatedAfterAnErrorInsideASuccess(t *testing.T) {
	t.Parallel()
	store := s3.StartInMemory(t, "127.0.0.1:0")
	var ends atomic.Int32
	store.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		isFirstEnd := r.Method == http.MethodPost && r.URL.Query().Has("uploadId") && ends.Add(1) == 1
		if isFirstEnd {
			_, _ = io.WriteString(w, "<?xml version=\"1.0\"?>\n  \n<Error><Code>InternalError</Code></Error>")
		}
		return isFirstEnd
	})
	c := newClient(t, store)
	const size = 9 << 20
	must.NoError(t, c.Put(t.Context(), "own/a", bytes.NewReader(make([]byte, size))))
	if object, err := c.Stat(t.Context(), "own/a"); object.Size < size || ends.Load() != 2 {
		t.Errorf("after %d attempts, the object has %d bytes: %v", ends.Load(), object.Size, err)
	}
}

func TestASmallUploadThatHangsIsRepeatedSoon(t *testing.T) {
	t.Parallel()
	store := s3.StartInMemory(t, "127.0.0.1:0")
	var uploads atomic.Int32
	store.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		hangs := r.Method == http.MethodPut && uploads.Add(1) == 1
		if hangs {
			_, _ = io.Copy(io.Discard, r.Body) // Only then does the server notice that the client has gone.
			<-r.Context().Done()
		}
		return hangs
	})
	ctx, cancel := context.WithTimeout(t.Context(), 45*time.Second) // The transport would give up after a minute.
	defer cancel()
	must.NoError(t, newClient(t, store).Put(ctx, "own/a", bytes.NewReader([]byte("entry"))))
}

func TestADownloadDoesNotResumeInAnotherObject(t *testing.T) {
	t.Parallel()
	store := s3.StartInMemory(t, "127.0.0.1:0")
	store.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Header.Get("Range") != "" {
			return false
		}
		w.Header().Set("ETag", `"earlier"`)
		w.Header().Set("Content-Length", "8")
		_, _ = io.WriteString(w, "aaaa")
		return true
	})
	putRaw(t, store, "root/own/a", []byte("bbbbbbbb"))
	object, err := newClient(t, store).GetRaw(t.Context(), "own/a")
	must.NoError(t, err)
	defer object.Close()
	if got, err := io.ReadAll(object); err == nil {
		t.Errorf("got %q", got)
	}
}

func TestALastingRefusalIsNotRepeated(t *testing.T) {
	t.Parallel()
	store := s3.StartInMemory(t, "127.0.0.1:0")
	var requests atomic.Int32
	store.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		requests.Add(1)
		return s3.Full(w, r)
	})
	err := newClient(t, store).Put(t.Context(), "own/a", strings.NewReader("text"))
	if !errs.Is(err, errs.Invalid) || requests.Load() != 1 {
		t.Errorf("after %d requests: %v", requests.Load(), err)
	}
}

package images

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/errs"
)

// uploadPrefix begins the names of the drafts that engines send.
const uploadPrefix = "upload-"

// noTime is the modification time of blobs, which never change.
var noTime time.Time

// created answers that a manifest or blob has been stored.
func (r *request) created(kind string, digest v1.Hash) {
	r.w.Header().Set("Location", fmt.Sprintf("/v2/%s/%s/%s", r.repository, kind, digest))
	r.w.Header().Set("Docker-Content-Digest", digest.String())
	r.w.WriteHeader(http.StatusCreated)
}

// startUpload answers with the address to which a blob can be sent, or says that the blob need not be sent. A request
// with a digest has the whole blob in its body.
func (h *handler) startUpload(r *request) error {
	query := r.URL.Query()
	if mount, err := parseDigest(query.Get("mount")); err == nil {
		h.store.pushes.rely(mount)
		if h.store.touch(mount) == nil {
			r.created("blobs", mount)
			return nil
		}
	}
	file, err := h.store.createDraft(uploadPrefix)
	if err != nil {
		return err
	}
	if err := file.Close(); err != nil {
		return err
	}
	r.reference = strings.TrimPrefix(filepath.Base(file.Name()), uploadPrefix)
	if query.Has("digest") {
		defer os.Remove(file.Name()) // This fails once the draft has been committed.
		return h.finishUpload(r)
	}
	r.continuesAt(0)
	r.w.WriteHeader(http.StatusAccepted)
	return nil
}

// continuesAt sets the headers that say where the upload continues.
func (r *request) continuesAt(size int64) {
	header := r.w.Header()
	header.Set("Location", fmt.Sprintf("/v2/%s/blobs/uploads/%s", r.repository, r.reference))
	header.Set("Docker-Upload-UUID", r.reference)
	header.Set("Range", fmt.Sprintf("0-%d", max(0, size-1)))
}

// withUpload calls fn with the file of an upload and the file's size. No other request uses the upload in the meantime.
func (h *handler) withUpload(r *request, fn func(file *os.File, size int64) error) error {
	if _, used := h.uploads.LoadOrStore(r.reference, true); used {
		err := errs.New(errs.Invalid, "another request uses this upload: start a new one")
		return &codedError{err, http.StatusBadRequest, "BLOB_UPLOAD_INVALID"}
	}
	defer h.uploads.Delete(r.reference)
	file, err := os.OpenFile(h.store.path(drafts, uploadPrefix+r.reference), os.O_WRONLY|os.O_APPEND, 0)
	if errors.Is(err, fs.ErrNotExist) {
		err := errs.New(errs.NotFound, "this upload has ended: start a new one")
		return &codedError{err, http.StatusNotFound, "BLOB_UPLOAD_UNKNOWN"}
	}
	if err != nil {
		return errs.New(errs.Internal, "continue an upload: %w", err)
	}
	defer file.Close() // Its error does not matter, because commitDraft reads and syncs what was written.
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return errs.New(errs.Internal, "continue an upload: %w", err)
	}
	return fn(file, size)
}

// receive adds the body of a request to an upload, and then calls fn with its path and size.
func (h *handler) receive(r *request, fn func(path string, size int64) error) error {
	return h.withUpload(r, func(file *os.File, size int64) error {
		if err := checkRange(r.Header.Get("Content-Range"), size); err != nil {
			r.continuesAt(size)
			return &codedError{err, http.StatusRequestedRangeNotSatisfiable, "BLOB_UPLOAD_INVALID"}
		}
		n, err := io.Copy(h.store.writer(file), r.Body)
		if err != nil {
			return uploadError(err)
		}
		return fn(file.Name(), size+n)
	})
}

// uploadError classifies an error that has occurred while the body of a request was stored. An error that has no kind
// and is not about a file means that the client has gone.
func uploadError(err error) error {
	var file *fs.PathError
	if errs.Is(err, errs.Internal) && !errors.As(err, &file) {
		return errs.New(errs.Canceled, "receive a part of an image: %w", err)
	}
	return err
}

// checkRange refuses a part that does not begin where the upload ends.
func checkRange(header string, size int64) error {
	if header == "" {
		return nil
	}
	var first, last int64
	_, err := fmt.Sscanf(header, "%d-%d", &first, &last)
	if err != nil || first != size {
		return errs.New(errs.Invalid, "the upload continues at byte %d, not with %q", size, header)
	}
	return nil
}

// getUpload says how much has arrived, so that a client can resume.
func (h *handler) getUpload(r *request) error {
	return h.withUpload(r, func(_ *os.File, size int64) error {
		r.continuesAt(size)
		r.w.WriteHeader(http.StatusNoContent)
		return nil
	})
}

func (h *handler) cancelUpload(r *request) error {
	return h.withUpload(r, func(file *os.File, _ int64) error {
		if err := os.Remove(file.Name()); err != nil {
			return errs.New(errs.Internal, "cancel an upload: %w", err)
		}
		r.w.WriteHeader(http.StatusNoContent)
		return nil
	})
}

func (h *handler) continueUpload(r *request) error {
	return h.receive(r, func(_ string, size int64) error {
		r.continuesAt(size)
		r.w.WriteHeader(http.StatusAccepted)
		return nil
	})
}

func (h *handler) finishUpload(r *request) error {
	digest, err := parseDigest(r.URL.Query().Get("digest"))
	if err != nil {
		return err
	}
	return h.receive(r, func(path string, _ int64) error {
		h.store.pushes.rely(digest)
		if err := h.store.commitDraft(path, digest); err != nil {
			return errors.Join(err, os.Remove(path))
		}
		r.created("blobs", digest)
		return nil
	})
}

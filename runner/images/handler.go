package images

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"strings"
	"sync"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/hashicorp/go-hclog"

	"waypoint/errs"
	"waypoint/internal/connlimit"
	"waypoint/internal/task"
)

// endpoint matches the paths of the specification: repository, kind and reference.
var endpoint = regexp.MustCompile(
	`^/v2/([a-z0-9]+(?:(?:\.|__?|-+|/)[a-z0-9]+)*)/(manifests|blobs/uploads|blobs|tags)/([^/]*)$`,
)

// handler serves the Docker engine.
type handler struct {
	cluster *cluster
	store   *store
	logger  hclog.Logger
	uploads sync.Map // the IDs of the uploads that a request is using now
}

// request is a request for something in a repository.
type request struct {
	*http.Request
	w          http.ResponseWriter
	repository string
	reference  string // a tag, a digest, or the ID of an upload
}

// ServeHTTP implements http.Handler.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// Newer connections must not replace this one: images take long, and only this machine reaches the registry.
	connlimit.Release(r.Context())
	w.Header().Set("Docker-Distribution-API-Version", "registry/2.0")
	err := task.Protect(func() error { return h.route(w, r) })
	if err == nil {
		return
	}
	level := hclog.Debug
	if errs.KindOf(err) == errs.Internal {
		level = hclog.Error
	}
	h.logger.Log(level, "request failed", "method", r.Method, "path", r.URL.Path, "error", err)
	status, code := explain(err)
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	problem := map[string]string{"code": code, "message": err.Error()}
	_ = json.NewEncoder(w).Encode(map[string]any{"errors": []any{problem}}) // This fails only if the client has gone.
}

// codedError is an error with a status and a code of the specification.
type codedError struct {
	error
	status int
	code   string
}

func (e *codedError) Unwrap() error { return e.error }

// withCode gives an error of this kind a status and a code, unless the error has them already.
func withCode(err error, kind errs.Kind, status int, code string) error {
	if _, coded := errors.AsType[*codedError](err); coded || !errs.Is(err, kind) {
		return err
	}
	return &codedError{err, status, code}
}

// explain returns the status and the code of the specification for an error.
func explain(err error) (status int, code string) {
	if coded, ok := errors.AsType[*codedError](err); ok {
		return coded.status, coded.code
	}
	switch errs.KindOf(err) {
	case errs.NotFound:
		return http.StatusNotFound, "NAME_UNKNOWN"
	case errs.Invalid:
		return http.StatusBadRequest, "UNSUPPORTED"
	case errs.PermissionDenied:
		return http.StatusForbidden, "DENIED"
	case errs.Unimplemented:
		return http.StatusMethodNotAllowed, "UNSUPPORTED"
	case errs.Exhausted:
		return http.StatusInsufficientStorage, "UNKNOWN"
	case errs.Internal:
		return http.StatusInternalServerError, "UNKNOWN"
	}
	return http.StatusServiceUnavailable, "UNKNOWN"
}

func (h *handler) route(w http.ResponseWriter, r *http.Request) error {
	if err := checkLocal(r); err != nil {
		return err
	}
	if r.URL.Path == "/v2/" || r.URL.Path == "/v2" {
		return nil
	}
	match := endpoint.FindStringSubmatch(r.URL.Path)
	if match == nil {
		return errUnknownPath()
	}
	repository, kind, reference := match[1], match[2], match[3]
	if kind == "tags" && reference != "list" {
		return errUnknownPath()
	}
	err := h.serve(&request{Request: r, w: w, repository: repository, reference: reference}, kind)
	switch kind {
	case "manifests":
		err = withCode(err, errs.NotFound, http.StatusNotFound, "MANIFEST_UNKNOWN")
		return withCode(err, errs.Invalid, http.StatusBadRequest, "MANIFEST_INVALID")
	case "blobs", "blobs/uploads":
		err = withCode(err, errs.NotFound, http.StatusNotFound, "BLOB_UNKNOWN")
		return withCode(err, errs.Invalid, http.StatusBadRequest, "DIGEST_INVALID")
	}
	return err
}

func errUnknownPath() error {
	return errs.New(errs.NotFound, "this registry serves only manifests, blobs and lists of tags")
}

// serve answers a request for a kind of endpoint. Images cannot be deleted, because any user of the machine could then
// take away the image of a service.
func (h *handler) serve(req *request, kind string) error {
	switch req.Method + " " + kind {
	case "GET tags":
		return h.listTags(req)
	case "GET manifests", "HEAD manifests":
		return h.getManifest(req)
	case "PUT manifests":
		return h.putManifest(req)
	case "GET blobs", "HEAD blobs":
		return h.getBlob(req)
	case "POST blobs/uploads":
		return h.startUpload(req)
	case "GET blobs/uploads":
		return h.getUpload(req)
	case "DELETE blobs/uploads":
		return h.cancelUpload(req)
	case "PATCH blobs/uploads":
		return h.continueUpload(req)
	case "PUT blobs/uploads":
		return h.finishUpload(req)
	}
	return errs.New(errs.Unimplemented, "this registry does not support %s here", req.Method)
}

// checkLocal refuses the requests of web pages that a browser on this machine shows. A page can reach the registry by a
// name of its own that resolves to a loopback address, or by a request to another origin.
func checkLocal(r *http.Request) error {
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = r.Host
	}
	addr, err := netip.ParseAddr(host)
	namesLoopback := host == "localhost" || (err == nil && addr.IsLoopback())
	fromBrowser := r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != ""
	if !namesLoopback || fromBrowser {
		return errs.New(errs.PermissionDenied,
			"this registry is only for the Docker engine of its machine, not for browsers: use its loopback address")
	}
	return nil
}

// namesDigest reports whether the reference of a manifest is a digest, and not a tag.
func (r *request) namesDigest() bool { return strings.Contains(r.reference, ":") }

// getManifest sends a manifest. It can come from another registry only if the request names its digest.
func (h *handler) getManifest(r *request) error {
	var digest v1.Hash
	var err error
	if r.namesDigest() {
		digest, err = parseDigest(r.reference)
	} else {
		digest, err = h.store.tagged(r.repository + ":" + r.reference)
	}
	if err != nil {
		return err
	}
	raw, err := h.cluster.manifest(r.Context(), digest)
	if err != nil {
		return err
	}
	m, err := parseManifest(raw)
	if err != nil {
		return err
	}
	if err := h.store.touchImage(digest); err != nil {
		return err
	}
	h.send(r, digest, string(m.MediaType), bytes.NewReader(raw))
	return nil
}

// putManifest completes a push. If there is another runner, it answers only when that runner has the image too.
func (h *handler) putManifest(r *request) error {
	raw, err := readManifest(r.Body)
	if err != nil {
		return uploadError(err)
	}
	digest, _, err := v1.SHA256(bytes.NewReader(raw))
	if err != nil {
		return err
	}
	var name string // stays empty for a push by digest
	if r.namesDigest() {
		if r.reference != digest.String() {
			return errs.New(errs.Invalid, "the manifest has the digest %s, not %s", digest, r.reference)
		}
	} else {
		if len(r.reference) > maxTagLength || !validTag.MatchString(r.reference) {
			return errs.New(errs.Invalid,
				"%.200q is not a tag: use up to 128 letters, digits, dots, dashes and underscores", r.reference)
		}
		name = r.repository + ":" + r.reference
	}
	if err := h.cluster.fetchParts(r.Context(), raw); err != nil {
		return withCode(err, errs.NotFound, http.StatusBadRequest, "MANIFEST_BLOB_UNKNOWN")
	}
	if err := h.store.put(raw, digest); err != nil {
		return err
	}
	if name != "" {
		if err := h.store.tag(name, digest); err != nil {
			return err
		}
	}
	h.store.pushes.finish(raw)
	if err := h.cluster.copy(r.Context(), digest, name); err != nil && !errs.Is(err, errs.NotFound) {
		h.logger.Warn("only this machine has a pushed image: it cannot be copied to another runner",
			"repository", r.repository, "digest", digest, "error", err)
	}
	r.created("manifests", digest)
	return nil
}

// getBlob sends a blob. With a HEAD request an engine asks whether it must push the blob. Only this registry's store
// counts for that question, because another registry may lose its copy.
func (h *handler) getBlob(r *request) error {
	digest, err := parseDigest(r.reference)
	if err != nil {
		return err
	}
	var content io.ReadSeekCloser
	if r.Method == http.MethodHead {
		h.store.pushes.rely(digest)
		content, err = h.store.open(digest)
	} else {
		content, err = h.cluster.open(r.Context(), digest)
	}
	if err != nil {
		return err
	}
	defer content.Close()
	h.send(r, digest, "application/octet-stream", content)
	return nil
}

func (h *handler) send(r *request, digest v1.Hash, mediaType string, content io.ReadSeeker) {
	r.w.Header().Set("Docker-Content-Digest", digest.String())
	r.w.Header().Set("Content-Type", mediaType)
	http.ServeContent(r.w, r.Request, "", noTime, content)
}

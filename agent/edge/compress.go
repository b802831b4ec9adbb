package edge

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/gzip"
)

const (
	// minCompressed is the length from which compressing an answer gains more than it costs, in bytes.
	minCompressed = 512
	// maxCompressing bounds the answers that are compressed at a time, because each needs about a megabyte.
	// Further answers are sent uncompressed.
	maxCompressing = 128
)

// encoders are shared by all answers.
type encoders struct {
	pool sync.Pool
	used atomic.Int32
}

// get returns an encoder, or nil if too many are in use.
func (e *encoders) get() *gzip.Writer {
	if e.used.Add(1) > maxCompressing {
		e.used.Add(-1)
		return nil
	}
	if encoder, ok := e.pool.Get().(*gzip.Writer); ok {
		return encoder
	}
	return gzip.NewWriter(nil)
}

func (e *encoders) put(encoder *gzip.Writer) {
	encoder.Reset(nil)
	e.pool.Put(encoder)
	e.used.Add(-1)
}

// compresses reports whether the answer to a request has to pass encoders.compress.
func (r *route) compresses(request *http.Request) bool {
	enabled := r.rules().GetCompress()
	return enabled && !isGRPC(request) && request.Header.Get("Upgrade") == ""
}

// compress calls answer with a writer that compresses the body if the client accepts gzip and the answer is
// compressible. If answer panics, the gzip stream is not ended, so the client sees that the body is incomplete.
func (e *encoders) compress(w http.ResponseWriter, r *http.Request, answer func(http.ResponseWriter, *http.Request)) {
	c := &compressor{ResponseWriter: w, request: r, encoders: e}
	defer func() {
		if c.encoder != nil {
			e.put(c.encoder)
		}
	}()
	answer(c, r)
	if c.encoder != nil {
		_ = c.encoder.Close() // It fails only if the client has left.
	}
}

// compressor is an answer that may be compressed. It implements http.ResponseWriter for callers that call
// WriteHeader before Write. It has no Unwrap method, so that no caller can write around the encoder.
type compressor struct {
	http.ResponseWriter
	request  *http.Request
	encoders *encoders
	encoder  *gzip.Writer // nil if the body is passed on unchanged
	pending  bool         // the encoder has received bytes since its last flush
}

// WriteHeader implements http.ResponseWriter.
func (c *compressor) WriteHeader(status int) {
	header := c.Header()
	switch {
	case status == http.StatusNotModified:
		// This answer must repeat the Vary and ETag of the answer that the client has cached. It need not name
		// a content type, so compressible cannot tell whether the cached answer was compressed.
		addVary(header)
		weakTag := "W/" + header.Get("Etag")
		if strings.Contains(c.request.Header.Get("If-None-Match"), weakTag) {
			weakenETag(header)
		}
	case compressible(status, header):
		addVary(header)
		if wantsGzip(c.request.Header) && c.begin() {
			weakenETag(header)
			header.Set("Content-Encoding", "gzip")
			header.Del("Content-Length")
			header.Del("Accept-Ranges")
		}
	}
	c.ResponseWriter.WriteHeader(status)
}

// begin reports whether the body can be compressed now.
func (c *compressor) begin() bool {
	if c.request.Method == http.MethodHead {
		return true
	}
	c.encoder = c.encoders.get()
	if c.encoder == nil {
		return false
	}
	c.encoder.Reset(c.ResponseWriter)
	return true
}

// Write implements http.ResponseWriter.
func (c *compressor) Write(p []byte) (int, error) {
	if c.encoder == nil {
		return c.ResponseWriter.Write(p)
	}
	c.pending = true
	return c.encoder.Write(p)
}

// FlushError implements what http.ResponseController calls. It flushes the encoder too, so that the parts of a
// streamed answer arrive when the app sends them.
func (c *compressor) FlushError() error {
	if c.pending {
		c.pending = false
		if err := c.encoder.Flush(); err != nil {
			return err
		}
	}
	return http.NewResponseController(c.ResponseWriter).Flush()
}

// compressible reports whether an answer may be changed (RFC 9110, 7.7) and would gain by compression.
func compressible(status int, header http.Header) bool {
	if status < http.StatusOK || status == http.StatusNoContent || status == http.StatusPartialContent {
		return false
	}
	length, err := strconv.ParseInt(header.Get("Content-Length"), 10, 64)
	if err == nil && length < minCompressed {
		return false
	}
	// These headers describe the exact bytes of the body.
	exact := []string{"Content-Encoding", "Content-Range", "Content-Digest", "Repr-Digest", "Digest", "Content-Md5"}
	for _, name := range exact {
		if len(header[name]) > 0 {
			return false
		}
	}
	return compressibleType(header.Get("Content-Type")) && !listHas(header["Cache-Control"], "no-transform")
}

func compressibleType(contentType string) bool {
	name, _, _ := strings.Cut(strings.ToLower(contentType), ";")
	name = strings.TrimSpace(name)
	switch name {
	case "text/event-stream":
		return false
	case "application/json", "application/javascript", "application/x-javascript", "application/xml",
		"application/wasm", "font/ttf", "font/otf", "image/x-icon", "image/vnd.microsoft.icon":
		return true
	}
	isText := strings.HasPrefix(name, "text/") || strings.HasSuffix(name, "+json") || strings.HasSuffix(name, "+xml")
	// gRPC and Connect put their messages into frames of their own, even if the messages are JSON.
	hasFrames := strings.HasPrefix(name, "application/grpc") || strings.HasPrefix(name, "application/connect")
	return isText && !hasFrames
}

// wantsGzip reports whether a request is for a whole answer, and accepts gzip by name or else by "*"
// (RFC 9110, 12.5.3).
func wantsGzip(header http.Header) bool {
	if len(header["Range"]) > 0 || listHas(header["Cache-Control"], "no-transform") {
		return false
	}
	wildcardAccepted := false
	accepted := strings.ToLower(strings.Join(header["Accept-Encoding"], ","))
	for item := range strings.SplitSeq(accepted, ",") {
		name, weight, weighted := strings.Cut(item, ";")
		// A malformed weight counts as 0.
		q, _ := strconv.ParseFloat(strings.TrimPrefix(strings.TrimSpace(weight), "q="), 64)
		switch strings.TrimSpace(name) {
		case "gzip", "x-gzip":
			return !weighted || q > 0
		case "*":
			wildcardAccepted = !weighted || q > 0
		}
	}
	return wildcardAccepted
}

// listHas reports whether a header whose value is a list contains an item. It ignores upper and lower case.
func listHas(lines []string, item string) bool {
	return slices.ContainsFunc(strings.Split(strings.Join(lines, ","), ","), func(s string) bool {
		return strings.EqualFold(strings.TrimSpace(s), item)
	})
}

func addVary(header http.Header) {
	if vary := header["Vary"]; !listHas(vary, "Accept-Encoding") && !listHas(vary, "*") {
		header.Add("Vary", "Accept-Encoding")
	}
}

// weakenETag marks the ETag as weak, because the compressed bytes differ from the app's bytes. If-None-Match
// ignores the mark, so the app still recognizes its tag.
func weakenETag(header http.Header) {
	if tag := header.Get("Etag"); tag != "" && !strings.HasPrefix(tag, "W/") {
		header.Set("Etag", "W/"+tag)
	}
}

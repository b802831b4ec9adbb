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
	// minCompressed is the length from which an answer gains more than it costs, in bytes.
	minCompressed = 512
	// maxCompressing bounds the answers that are compressed at a time, each with about a megabyte. More are sent as they are.
	maxCompressing = 128
)

// encoders are shared by all answers.
type encoders struct {
	pool sync.Pool
	used atomic.Int32
}

// get returns nil if too many are in use.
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
	return r.site != nil && r.site.row.GetRules().GetCompress() && !isGRPC(request) && request.Header.Get("Upgrade") == ""
}

// compress calls answer with a writer that compresses if the client accepts that and the answer is suited. If answer panics,
// the gzip stream gets no end.
func (e *encoders) compress(w http.ResponseWriter, r *http.Request, answer func(http.ResponseWriter, *http.Request)) {
	c := &compressor{ResponseWriter: w, request: r, encoders: e}
	defer func() {
		if c.encoder != nil {
			e.put(c.encoder)
		}
	}()
	answer(c, r)
	if c.encoder != nil {
		_ = c.encoder.Close() // the client has left
	}
}

// compressor is an answer that may be compressed. It implements http.ResponseWriter, for callers that write the header first.
// It has no Unwrap, so that nothing gets past it.
type compressor struct {
	http.ResponseWriter
	request  *http.Request
	encoders *encoders
	encoder  *gzip.Writer // nil: the body is passed on
	pending  bool         // the encoder has got something since it was flushed
}

// WriteHeader implements http.ResponseWriter.
func (c *compressor) WriteHeader(status int) {
	header := c.Header()
	switch {
	case status == http.StatusNotModified:
		// It must repeat Vary and ETag of the answer that the client has, whose type it need not name.
		addVary(header)
		if tag := header.Get("Etag"); strings.Contains(c.request.Header.Get("If-None-Match"), "W/"+tag) {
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
	if c.encoder = c.encoders.get(); c.encoder != nil {
		c.encoder.Reset(c.ResponseWriter)
	}
	return c.encoder != nil
}

// Write implements http.ResponseWriter.
func (c *compressor) Write(p []byte) (int, error) {
	if c.encoder == nil {
		return c.ResponseWriter.Write(p)
	}
	c.pending = true
	return c.encoder.Write(p)
}

// FlushError implements what http.ResponseController calls: an answer that the app sends in parts arrives in those.
func (c *compressor) FlushError() error {
	if c.pending {
		c.pending = false
		if err := c.encoder.Flush(); err != nil {
			return err
		}
	}
	return http.NewResponseController(c.ResponseWriter).Flush()
}

// compressible reports whether an answer may be changed (RFC 9110, 7.7), and gains by it.
func compressible(status int, header http.Header) bool {
	if status < http.StatusOK || status == http.StatusNoContent || status == http.StatusPartialContent {
		return false
	}
	if length, err := strconv.ParseInt(header.Get("Content-Length"), 10, 64); err == nil && length < minCompressed {
		return false
	}
	for _, name := range []string{"Content-Encoding", "Content-Range", "Content-Digest", "Repr-Digest", "Digest", "Content-Md5"} {
		if len(header[name]) > 0 {
			return false
		}
	}
	return compressibleType(header.Get("Content-Type")) && !listHas(header["Cache-Control"], "no-transform")
}

func compressibleType(contentType string) bool {
	name, _, _ := strings.Cut(strings.ToLower(contentType), ";")
	switch name = strings.TrimSpace(name); name {
	case "text/event-stream":
		return false
	case "application/json", "application/javascript", "application/x-javascript", "application/xml", "application/wasm",
		"font/ttf", "font/otf", "image/x-icon", "image/vnd.microsoft.icon":
		return true
	}
	text := strings.HasPrefix(name, "text/") || strings.HasSuffix(name, "+json") || strings.HasSuffix(name, "+xml")
	return text && !strings.HasPrefix(name, "application/grpc") && !strings.HasPrefix(name, "application/connect") // they have frames
}

// wantsGzip reports whether a request is for a whole answer, and accepts gzip by name or else by "*" (RFC 9110, 12.5.3).
func wantsGzip(header http.Header) bool {
	if len(header["Range"]) > 0 || listHas(header["Cache-Control"], "no-transform") {
		return false
	}
	others := false
	for item := range strings.SplitSeq(strings.ToLower(strings.Join(header["Accept-Encoding"], ",")), ",") {
		name, weight, weighted := strings.Cut(item, ";")
		q, _ := strconv.ParseFloat(strings.TrimPrefix(strings.TrimSpace(weight), "q="), 64) // 0 if it is malformed
		switch strings.TrimSpace(name) {
		case "gzip", "x-gzip":
			return !weighted || q > 0
		case "*":
			others = !weighted || q > 0
		}
	}
	return others
}

// listHas reports whether a header that is a list has an item, in any case.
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

// weakenETag says that the bytes are not those of the app. If-None-Match ignores the mark, so the app still knows its tag.
func weakenETag(header http.Header) {
	if tag := header.Get("Etag"); tag != "" && !strings.HasPrefix(tag, "W/") {
		header.Set("Etag", "W/"+tag)
	}
}

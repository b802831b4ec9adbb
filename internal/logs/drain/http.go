package drain

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/klauspost/compress/gzip"

	"waypoint/internal/outbound"
	"waypoint/version"
)

const (
	requestTimeout = 30 * time.Second
	maxAnswer      = 64 << 10 // bytes that are read
	maxReason      = 200      // bytes of them that are shown
	maxRetryAfter  = 5 * time.Minute
)

// format is how a target wants lines in a request.
type format interface {
	encode(lines []record) (body []byte, contentType string)
	// rejected reads the answer to a request that has succeeded.
	rejected(answer []byte) (lines int, reason string)
	// failure reads the answer to a request that has failed. If the failure is final, the same lines would fail
	// again.
	failure(status int, answer []byte) (reason string, final bool)
}

// blamesContent reports whether an HTTP status says that something is wrong with the content of the request.
func blamesContent(status int) bool {
	return status == http.StatusBadRequest || status == http.StatusRequestEntityTooLarge ||
		status == http.StatusUnprocessableEntity
}

// httpSender posts lines.
type httpSender struct {
	target *Target
	url    string
	format format
	client *http.Client
	gzip   *gzip.Writer
}

// newHTTPSender returns a sender that posts to the target's URL. It appends path unless the URL already ends with
// it.
func newHTTPSender(t *Target, path string, f format) *httpSender {
	u := t.url
	if !strings.HasSuffix(strings.TrimSuffix(u.Path, "/"), path) {
		u = u.JoinPath(path)
	}
	packer, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
	return &httpSender{
		target: t,
		url:    u.String(),
		format: f,
		gzip:   packer,
		client: outbound.Client(outbound.LinkLocal.Transport(t.tls), requestTimeout),
	}
}

func (s *httpSender) close() { s.client.CloseIdleConnections() }

// throttled is the error of a target that has said how long to wait.
type throttled struct {
	error
	pause time.Duration
}

func (s *httpSender) send(ctx context.Context, lines []record) (rejected int, err error) {
	response, err := s.post(ctx, lines)
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		err = withURL.Err // the user and the path in the URL may be secret
	}
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	answer, _ := io.ReadAll(io.LimitReader(response.Body, maxAnswer)) // the status decides
	if response.StatusCode/100 == 2 {
		if rejected, reason := s.format.rejected(answer); rejected > 0 {
			return min(rejected, len(lines)), fmt.Errorf("the target has rejected lines: %s", s.printable(reason))
		}
		return 0, nil
	}
	reason, final := s.format.failure(response.StatusCode, answer)
	message := fmt.Sprintf("the target answers %d %s: %s",
		response.StatusCode, http.StatusText(response.StatusCode), s.printable(reason))
	err = errors.New(strings.TrimSuffix(message, ": "))
	if final {
		return len(lines), err // sending these lines again would hold up all later lines
	}
	if seconds, parseErr := strconv.ParseUint(response.Header.Get("Retry-After"), 10, 31); parseErr == nil {
		return 0, throttled{err, min(time.Duration(seconds)*time.Second, maxRetryAfter)}
	}
	return 0, err
}

func (s *httpSender) post(ctx context.Context, lines []record) (*http.Response, error) {
	plain, contentType := s.format.encode(lines)
	var body bytes.Buffer
	s.gzip.Reset(&body)
	_, _ = s.gzip.Write(plain) // a buffer takes everything
	_ = s.gzip.Close()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url, &body)
	if err != nil {
		return nil, err
	}
	request.Header = s.target.header.Clone()
	request.Header.Set("Content-Type", contentType)
	request.Header.Set("Content-Encoding", "gzip")
	request.Header.Set("User-Agent", "waypoint/"+version.Release)
	return s.client.Do(request)
}

// printable returns the beginning of an answer as one line, without the credentials that it may repeat.
func (s *httpSender) printable(text string) string {
	password, _ := s.target.url.User.Password()
	secrets := []string{password}
	for _, values := range s.target.header {
		for _, value := range values {
			secrets = append(secrets, value[strings.LastIndex(value, " ")+1:]) // as after "Bearer"
		}
	}
	for _, secret := range secrets {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "***")
		}
	}
	text = strings.ToValidUTF8(text[:min(len(text), maxReason)], " ")
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
}

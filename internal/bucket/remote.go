// Package bucket talks to S3-compatible stores. It sends signed requests, tries stores, and keeps encrypted objects in
// the cluster's bucket. It must not know what is backed up, nor how the cluster stores keys.
package bucket

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go/encoding/httpbinding"

	"waypoint/api/backuppb"
	"waypoint/errs"
)

const (
	connectTimeout = 10 * time.Second
	stallTimeout   = time.Minute // ends a connection on which no byte moves
	idleTimeout    = 10 * time.Second
	maxIdleConns   = 16
	maxAnswer      = 16 << 10 // how many bytes of a store's error are read

	// PayloadHeader has the SHA-256 of a request's body in hex.
	PayloadHeader = "X-Amz-Content-Sha256"
)

// Remote sends signed requests to a store. Like the programs that make the backups, it uses no proxy. It follows no
// redirect. It is safe for concurrent use.
type Remote struct {
	store     *backuppb.Store
	transport *http.Transport
	isOfBlock bool                 // the store is that of a backup block, not the cluster's
	readAt    map[string]time.Time // see ReadAsOf
	received  *atomic.Uint64       // counts the bytes of all answers
}

func newRemote(store *backuppb.Store) *Remote {
	config := &tls.Config{}
	if store.GetCa() != "" {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM([]byte(store.GetCa()))
	}
	return &Remote{store: store, received: &atomic.Uint64{}, transport: &http.Transport{
		DialContext:         dial,
		TLSClientConfig:     config,
		TLSHandshakeTimeout: connectTimeout,
		IdleConnTimeout:     idleTimeout,
		MaxIdleConnsPerHost: maxIdleConns,
		DisableCompression:  true,
	}}
}

func dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return stallConn{conn}, nil
}

// stallConn fails after stallTimeout without progress. A limit for whole requests would also limit their size.
type stallConn struct{ net.Conn }

func (c stallConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout)) // The read reports a closed connection.
	return c.Conn.Read(p)
}

func (c stallConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout)) // The write reports a closed connection.
	return c.Conn.Write(p)
}

// Request is a request to a store, before it is signed.
type Request struct {
	Method string
	Object string // the whole path in the bucket, or "" for the bucket itself
	Query  url.Values
	Header http.Header // has at least PayloadHeader
	Body   []byte
	// Stream takes the place of Body, and has Length bytes. Such a request cannot be repeated.
	Stream io.Reader
	Length int64
}

// NewRequest returns a request with a body and its checksums.
func NewRequest(method, object string, query url.Values, body []byte) Request {
	payload := sha256.Sum256(body)
	header := http.Header{PayloadHeader: {hex.EncodeToString(payload[:])}}
	if len(body) > 0 {
		// Buckets with Object Lock insist on this checksum.
		sum := md5.Sum(body)
		header.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	return Request{Method: method, Object: object, Query: query, Header: header, Body: body}
}

// Send sends a request, and repeats it while the store is unavailable. A download that breaks off goes on where it was.
// An answer that is no success is an error, for which Refusal has the details.
func (r *Remote) Send(ctx context.Context, request Request) (*http.Response, error) {
	if at, isPast := r.timeOf(request); isPast {
		return r.sendAsOf(ctx, request, at)
	}
	return r.sendRepeating(ctx, request)
}

func (r *Remote) sendOnce(ctx context.Context, request Request) (*http.Response, error) {
	req, err := r.signed(ctx, request)
	if err != nil {
		return nil, errs.New(errs.Invalid, "make a request for %s: %w", r.store.GetEndpoint(), err)
	}
	resp, err := r.transport.RoundTrip(req)
	switch {
	case errors.As(err, &x509.UnknownAuthorityError{}):
		advice := `name it with the flag -store-ca of "waypoint backup setup"`
		if r.isOfBlock {
			advice = `set "ca" in the backup block`
		}
		return nil, errs.New(errs.Invalid, "the certificate of %s is from an unknown authority: %s", req.URL.Host, advice)
	case err != nil:
		return nil, errs.New(errs.Unavailable, "cannot reach %s: %w", r.store.GetEndpoint(), err)
	case resp.StatusCode < http.StatusMultipleChoices:
		resp.Body = countedBody{resp.Body, r.received}
		return resp, nil
	}
	defer resp.Body.Close()
	return nil, r.refused(request, resp)
}

// CountDownloads makes an unused Remote add the bytes that it receives to a counter.
func (r *Remote) CountDownloads(bytes *atomic.Uint64) { r.received = bytes }

// countedBody adds the bytes that are read to a counter.
type countedBody struct {
	io.ReadCloser
	bytes *atomic.Uint64
}

func (b countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.bytes.Add(uint64(n))
	return n, err
}

// refused returns the error in an answer.
func (r *Remote) refused(request Request, resp *http.Response) error {
	refused := &refusal{
		Region:    resp.Header.Get("X-Amz-Bucket-Region"),
		store:     r.store,
		isOfBlock: r.isOfBlock,
		method:    request.Method,
		status:    resp.StatusCode,
	}
	// A proxy in front of the store may answer with HTML. Then the refusal has only the status.
	_ = xml.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(refused)
	return errs.New(refused.kind(), "%w", refused)
}

func (r *Remote) signed(ctx context.Context, request Request) (*http.Request, error) {
	address, err := objectURL(r.store, request.Object)
	if err != nil {
		return nil, err
	}
	address.RawQuery = request.Query.Encode()
	if request.Stream == nil {
		request.Stream, request.Length = bytes.NewReader(request.Body), int64(len(request.Body))
	}
	if request.Length == 0 {
		request.Stream = http.NoBody
	}
	req, err := http.NewRequestWithContext(ctx, request.Method, address.String(), request.Stream)
	if err != nil {
		return nil, err
	}
	req.ContentLength = request.Length
	maps.Copy(req.Header, request.Header)
	return req, Sign(req, r.store, time.Now())
}

// Sign signs a request and all its headers with the key and the region of a store.
func Sign(req *http.Request, store *backuppb.Store, at time.Time) error {
	// S3 escapes paths once, whereas other services of AWS escape them twice.
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	key := aws.Credentials{AccessKeyID: store.GetAccessKeyId(), SecretAccessKey: store.GetSecretAccessKey()}
	return signer.SignHTTP(req.Context(), key, req, req.Header.Get(PayloadHeader), "s3", store.GetRegion(), at)
}

// objectURL returns the URL of an object. The bucket is in the path, except at the providers for which restic puts it
// in the host name. A bucket with a dot is always in the path, because certificates do not cover such a host name.
func objectURL(store *backuppb.Store, object string) (*url.URL, error) {
	address, err := url.Parse(store.GetEndpoint())
	if err != nil {
		return nil, err
	}
	host := address.Hostname()
	prefersHostName := strings.HasSuffix(host, ".amazonaws.com") || strings.HasSuffix(host, ".aliyuncs.com")
	if prefersHostName && !strings.Contains(store.GetBucket(), ".") {
		address.Host = store.GetBucket() + "." + address.Host
		address.Path = "/" + object
	} else {
		address.Path = "/" + store.GetBucket() + "/" + object
	}
	address.RawPath = httpbinding.EscapePath(address.Path, false)
	return address, nil
}

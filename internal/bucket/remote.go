// Package bucket tries S3-compatible stores with signed requests, and decides which key the cluster keeps for one.
// It must not know what is backed up, nor how the cluster stores keys.
package bucket

import (
	"context"
	"crypto/md5"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go/encoding/httpbinding"

	"waypoint/api/backuppb"
	"waypoint/errs"
)

const (
	timeout   = 20 * time.Second // the limit for a whole request
	maxAnswer = 16 << 10         // how many bytes of a store's error are read

	// checkName and checkText are the name and the content of the object that TryWrite leaves in the store.
	checkName = "waypoint-check"
	checkText = "Waypoint wrote this file to check that it can keep backups here. You can delete it.\n"
)

// TryWrite writes a small object into a folder of the bucket. Only a write shows that a key may do more than read.
func TryWrite(ctx context.Context, store *backuppb.Store, folder string) error {
	return send(ctx, store, http.MethodPut, path.Join(folder, checkName), nil, checkText)
}

// Check returns an error if a store does not answer, or refuses the region or the key. Newer releases of restic would
// retry after these errors for a quarter of an hour. Other answers are left to restic, which creates a missing bucket,
// for example.
func Check(ctx context.Context, store *backuppb.Store) error {
	listOne := url.Values{"list-type": {"2"}, "max-keys": {"1"}, "prefix": {store.GetPath()}}
	err := send(ctx, store, http.MethodGet, "", listOne, "")
	refused, isRefusal := errors.AsType[*refusal](err)
	if isRefusal && !refused.aboutRegion() && !refused.aboutKey() {
		return nil
	}
	return err
}

// send sends one signed request. Like the programs that make the backups, it uses no proxy. It follows no redirect.
func send(ctx context.Context, store *backuppb.Store, method, object string, query url.Values, body string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no answer within %s", timeout))
	defer cancel()
	req, err := signedRequest(ctx, store, method, object, query, body)
	if err != nil {
		return errs.New(errs.Invalid, "make a request for %s: %w", store.GetEndpoint(), err)
	}
	config := &tls.Config{}
	if store.GetCa() != "" {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM([]byte(store.GetCa()))
	}
	transport := &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	switch {
	case errors.As(err, &x509.SystemRootsError{}):
		return nil // This machine has no certificate authorities, but the image that makes the backups has its own.
	case errors.As(err, &x509.UnknownAuthorityError{}):
		return errs.New(errs.Invalid,
			`the certificate of %s is from an unknown authority: set "ca" in the backup block`, req.URL.Host)
	case err != nil:
		return errs.New(errs.Unavailable, "cannot reach %s: %w", store.GetEndpoint(), err)
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	refused := &refusal{store: store, status: resp.StatusCode, Region: resp.Header.Get("X-Amz-Bucket-Region")}
	// A proxy in front of the store may answer with HTML. Then the refusal has only the status.
	_ = xml.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(refused)
	return errs.New(errs.Invalid, "%w", refused)
}

func signedRequest(
	ctx context.Context, store *backuppb.Store, method, object string, query url.Values, body string,
) (*http.Request, error) {
	address, err := objectURL(store, object)
	if err != nil {
		return nil, err
	}
	address.RawQuery = query.Encode()
	req, err := http.NewRequestWithContext(ctx, method, address.String(), strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if body != "" {
		// Buckets with Object Lock insist on this checksum.
		sum := md5.Sum([]byte(body))
		req.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	sum := sha256.Sum256([]byte(body))
	payload := hex.EncodeToString(sum[:])
	req.Header.Set("X-Amz-Content-Sha256", payload)
	// S3 escapes paths once, whereas other services of AWS escape them twice.
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	key := aws.Credentials{AccessKeyID: store.GetAccessKeyId(), SecretAccessKey: store.GetSecretAccessKey()}
	return req, signer.SignHTTP(ctx, key, req, payload, "s3", store.GetRegion(), time.Now())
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

package bucket

import (
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"filippo.io/age"

	"waypoint/errs"
)

const (
	// partSize is how many bytes an upload holds in memory. S3 allows 10,000 parts, so an object has at most 78 GiB.
	partSize     = 8 << 20
	abortTimeout = 5 * time.Second
)

// Put encrypts and stores all that content has. The object appears whole or not at all.
func (c *Client) Put(ctx context.Context, name string, content io.Reader) error {
	return c.putFor(ctx, name, content, c.identity.Recipient())
}

// PutForEarlier is like Put, for an object that the earlier identities can read too.
func (c *Client) PutForEarlier(ctx context.Context, name string, content io.Reader) error {
	recipients := []age.Recipient{c.identity.Recipient()}
	for _, identity := range c.earlier {
		recipients = append(recipients, identity.Recipient())
	}
	return c.putFor(ctx, name, content, recipients...)
}

func (c *Client) putFor(ctx context.Context, name string, content io.Reader, recipients ...age.Recipient) error {
	u := &upload{client: c, ctx: ctx, name: name, object: c.object(name)}
	err := c.checkWritable(name)
	if err == nil {
		err = u.encrypt(content, recipients)
	}
	if err == nil {
		err = u.finish()
	}
	if err != nil {
		u.abort()
		return fmt.Errorf("write %s: %w", c.location(name), err)
	}
	return nil
}

// upload writes an object of unknown size: with one request if it is small, and otherwise as a multipart upload.
type upload struct {
	client *Client
	ctx    context.Context
	name   string
	object string
	size   int64 // of the parts that were sent
	buffer []byte
	id     string // of the multipart upload, once there is one
	parts  []part
}

type part struct {
	PartNumber int
	ETag       string
}

func (u *upload) encrypt(content io.Reader, recipients []age.Recipient) error {
	plain, err := age.Encrypt(u, recipients...)
	if err != nil {
		return err
	}
	if _, err := io.Copy(plain, content); err != nil {
		return err
	}
	return plain.Close()
}

// Write sends parts of exactly partSize, because some stores refuse parts of different sizes.
func (u *upload) Write(p []byte) (written int, err error) {
	for written < len(p) {
		if len(u.buffer) == partSize {
			if err := u.sendPart(); err != nil {
				return written, err
			}
		}
		n := min(len(p)-written, partSize-len(u.buffer))
		u.buffer = append(u.buffer, p[written:written+n]...)
		written += n
	}
	return written, nil
}

func (u *upload) sendPart() error {
	if u.id == "" {
		var created struct {
			ID string `xml:"UploadId"`
		}
		if err := u.client.call(u.ctx, http.MethodPost, u.object, url.Values{"uploads": {""}}, nil, &created); err != nil {
			return err
		}
		if created.ID == "" {
			return errs.New(errs.Invalid, "the store does not take uploads in parts")
		}
		u.id = created.ID
	}
	number := len(u.parts) + 1
	query := url.Values{"uploadId": {u.id}, "partNumber": {strconv.Itoa(number)}}
	resp, err := u.client.send(u.ctx, http.MethodPut, u.object, query, u.buffer)
	if err != nil {
		return err
	}
	u.parts = append(u.parts, part{PartNumber: number, ETag: resp.Header.Get("ETag")})
	u.size += int64(len(u.buffer))
	u.buffer = u.buffer[:0]
	return resp.Body.Close()
}

func (u *upload) finish() error {
	if u.id == "" {
		return u.client.call(u.ctx, http.MethodPut, u.object, nil, u.buffer, nil)
	}
	if err := u.sendPart(); err != nil {
		return err
	}
	list, err := xml.Marshal(struct {
		XMLName xml.Name `xml:"CompleteMultipartUpload"`
		Part    []part
	}{Part: u.parts})
	if err != nil {
		return err
	}
	err = u.client.call(u.ctx, http.MethodPost, u.object, url.Values{"uploadId": {u.id}}, list, nil)
	if !errs.Is(err, errs.NotFound) {
		return err
	}
	// An earlier attempt, whose answer was lost, may have ended the upload.
	if joined, statErr := u.client.Stat(u.ctx, u.name); statErr != nil || joined.Size != u.size {
		return err
	}
	return nil
}

// abort frees the parts in the store, if the store answers.
func (u *upload) abort() {
	if u.id == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(u.ctx), abortTimeout)
	defer cancel()
	_ = u.client.call(ctx, http.MethodDelete, u.object, url.Values{"uploadId": {u.id}}, nil, nil)
}

package bucket

import (
	"bytes"
	"context"
	"encoding/xml"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/errs"
)

// This file answers reads as the bucket would have answered them at an earlier time. Callers, restic and pgBackRest
// among them, see ordinary answers of S3.

// ReadAsOf makes an unused Remote see folders as they were at earlier times, which needs a bucket that keeps versions. The
// time of the name "" holds for the list of folders, and for each folder without a time of its own.
func (r *Remote) ReadAsOf(times map[string]time.Time) { r.readAt = times }

// Times converts the times of folders for ReadAsOf.
func Times(byFolder map[string]*timestamppb.Timestamp) map[string]time.Time {
	times := map[string]time.Time{}
	for folder, at := range byFolder {
		times[folder] = at.AsTime()
	}
	return times
}

// timeOf returns the time as of which a request reads, unless it reads the present.
func (r *Remote) timeOf(request Request) (time.Time, bool) {
	name, isList := request.Object, request.Object == "" && request.Query.Has("prefix")
	if isList {
		name = request.Query.Get("prefix")
	}
	reads := request.Method == http.MethodGet || request.Method == http.MethodHead
	if !reads || name == "" && !isList {
		return time.Time{}, false
	}
	folder, _, _ := strings.Cut(strings.TrimPrefix(name, r.store.GetPath()+"/"), "/")
	if at, isPast := r.readAt[folder]; isPast {
		return at, true
	}
	at, isPast := r.readAt[""]
	return at, isPast
}

func (r *Remote) sendAsOf(ctx context.Context, request Request, at time.Time) (*http.Response, error) {
	if request.Object == "" {
		return r.listAsOf(ctx, request.Query, at)
	}
	// No other name with this prefix sorts before the object's own, so the first page has it.
	p, err := r.pageAsOf(ctx, url.Values{"prefix": {request.Object}}, at)
	if err != nil {
		return nil, err
	}
	if len(p.Contents) == 0 || p.Contents[0].Key != request.Object {
		missing := &refusal{Code: "NoSuchKey", store: r.store, method: request.Method, status: http.StatusNotFound}
		return nil, errs.New(errs.NotFound, "%w", missing)
	}
	request.Query = url.Values{"versionId": {p.Contents[0].VersionID}}
	return r.sendRepeating(ctx, request)
}

// listAsOf answers a request for ListObjectsV2.
func (r *Remote) listAsOf(ctx context.Context, query url.Values, at time.Time) (*http.Response, error) {
	p, err := r.pageAsOf(ctx, query, at)
	if err != nil {
		return nil, err
	}
	document, err := xml.Marshal(p)
	if err != nil {
		return nil, err
	}
	body := io.NopCloser(bytes.NewReader(append([]byte(xml.Header), document...)))
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: body}, nil
}

// version is a version of an object, or a delete marker.
type version struct {
	Key          string
	VersionID    string `xml:"VersionId"`
	IsLatest     bool
	LastModified time.Time
	ETag         string
	Size         int64
	isMarker     bool
}

type commonPrefix struct{ Prefix string }

// pastPage is an answer to ListObjectsV2. Its token is the last name that it covers.
type pastPage struct {
	XMLName               xml.Name `xml:"ListBucketResult"`
	IsTruncated           bool
	NextContinuationToken string `xml:",omitempty"`
	Contents              []version
	CommonPrefixes        []commonPrefix
}

// versionPage is an answer to ListObjectVersions.
type versionPage struct {
	XMLName             xml.Name // ListVersionsResult, or with some stores ListBucketVersionsResult
	IsTruncated         bool
	NextKeyMarker       string
	NextVersionIDMarker string    `xml:"NextVersionIdMarker"`
	Versions            []version `xml:"Version"`
	Markers             []version `xml:"DeleteMarker"`
	Folders             []string  `xml:"CommonPrefixes>Prefix"`
}

// pageAsOf reads pages of versions until it has all versions of at least one name. The folders in its result may have
// been empty at the time.
func (r *Remote) pageAsOf(ctx context.Context, asked url.Values, at time.Time) (*pastPage, error) {
	after := asked.Get("continuation-token")
	query := url.Values{"versions": {""}, "prefix": {asked.Get("prefix")}}
	setUnlessEmpty(query, "delimiter", asked.Get("delimiter"))
	setUnlessEmpty(query, "key-marker", after)
	h := history{at: at, after: after, current: map[string]*version{}}
	for {
		var p versionPage
		resp, err := r.sendRepeating(ctx, NewRequest(http.MethodGet, "", query, nil))
		if err == nil {
			err = r.decode(resp, &p)
		}
		if err != nil {
			return nil, err
		}
		if !strings.HasSuffix(p.XMLName.Local, "VersionsResult") { // The store has taken it for an ordinary listing.
			unknown := &refusal{Code: "NotImplemented", store: r.store, method: http.MethodGet, status: http.StatusNotImplemented}
			return nil, errs.New(errs.Invalid, "%w", unknown)
		}
		h.add(&p)
		names := slices.Sorted(maps.Keys(h.current))
		switch {
		case !p.IsTruncated:
			return h.page(names), nil
		case len(names) > 1: // The next page may have more versions of the last name.
			result := h.page(names[:len(names)-1])
			result.IsTruncated, result.NextContinuationToken = true, names[len(names)-2]
			return result, nil
		case p.NextKeyMarker == query.Get("key-marker") && p.NextVersionIDMarker == query.Get("version-id-marker"):
			return nil, errs.New(errs.Unavailable, "the store does not continue its list of versions")
		}
		setUnlessEmpty(query, "key-marker", p.NextKeyMarker)
		setUnlessEmpty(query, "version-id-marker", p.NextVersionIDMarker)
	}
}

func setUnlessEmpty(query url.Values, name, value string) {
	query.Del(name)
	if value != "" {
		query.Set(name, value)
	}
}

// history finds the versions that were current at a time.
type history struct {
	at      time.Time
	after   string              // names up to this one are on earlier pages
	current map[string]*version // has all names; nil for a folder, and for an object that came later
	folders []string
}

func (h *history) add(p *versionPage) {
	for i := range p.Markers {
		p.Markers[i].isMarker = true
	}
	// Stores list the newest version first, and may name only whole seconds. Within one second, an object is more often
	// deleted after it was written than the reverse.
	for _, v := range slices.Concat(p.Markers, p.Versions) {
		if v.Key <= h.after {
			continue
		}
		known := h.current[v.Key]
		isNewer := known == nil || v.IsLatest || v.LastModified.After(known.LastModified)
		if isNewer && !v.LastModified.After(h.at) {
			known = &v
		}
		h.current[v.Key] = known
	}
	for _, folder := range p.Folders {
		if folder > h.after {
			h.current[folder] = nil
			h.folders = append(h.folders, folder)
		}
	}
}

func (h *history) page(names []string) *pastPage {
	p := &pastPage{}
	for _, name := range names {
		v := h.current[name]
		switch {
		case v != nil && !v.isMarker:
			v.LastModified = v.LastModified.UTC()
			p.Contents = append(p.Contents, *v)
		case v == nil && slices.Contains(h.folders, name):
			p.CommonPrefixes = append(p.CommonPrefixes, commonPrefix{name})
		}
	}
	return p
}

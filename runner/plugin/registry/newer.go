package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"waypoint/errs"
)

// This file looks for the newer versions of an image in its registry.

const (
	// listTimeout is how long one server may take for all pages of a list of tags.
	listTimeout = 5 * time.Minute
	// A list of tags that exceeds one of these limits is an error, because its end may have the newest version. Only
	// the tags with a version count.
	maxTagPages = 2000
	maxVersions = 1_000_000
	// registryByAge lists tags from the oldest to the newest, and limits how many pages a client gets. After
	// pagesBeforeSkip pages, its lists go on at the tag that serves.
	registryByAge   = "ghcr.io"
	pagesBeforeSkip = 10

	// maxAgeGap is how much older than the serving tag's image that of a newer version can be. Publishers rebuild a
	// version with long support after they have given up a later one.
	maxAgeGap = 365 * 24 * time.Hour
	// firstImageYear is when Docker appeared. Reproducible builds have earlier dates, such as 1970 and 1980.
	firstImageYear = 2013
	// maxDates is how many tags of one image are asked for their dates. Docker Hub counts each as a pull.
	maxDates = 12
)

// NewerVersions returns the highest tag of the same major version and the highest of all, as far as these are newer than
// the image's tag. It leaves out tags whose images are much older. The known tags have passed that test before. With an
// error, it returns the versions that it has found nonetheless. For a tag without a number it asks nothing.
func (l *Lookup) NewerVersions(ctx context.Context, q Query, known ...string) ([]string, error) {
	ref, current, tags, listErr := l.listVersions(ctx, q)
	if ref == nil {
		return nil, listErr
	}
	search := l.search(ctx, q, ref, current)
	search.known = known
	newer, err := search.among(tags)
	return newer, cmp.Or(listErr, err)
}

// listVersions returns the tags with a version in an image's repository. The reference is nil if the image's own tag has
// none. With an error, the list may lack tags.
func (l *Lookup) listVersions(ctx context.Context, q Query) (_ name.Reference, current version, tags []string, _ error) {
	ref, err := parse("docker-pull", q.Image)
	if err != nil {
		return nil, version{}, nil, err
	}
	current, ok := parseVersion(ref.Identifier())
	if !ok {
		return nil, version{}, nil, nil
	}
	tags, err = l.listTags(ctx, q, ref, current.tag)
	return ref, current, tags, err
}

// listTags returns the tags with a version. It may leave out some that are older than a tag.
func (l *Lookup) listTags(ctx context.Context, q Query, ref name.Reference, from string) ([]string, error) {
	key := question{what: "list the versions of", subject: ref.Context().Name(), timeout: listTimeout}
	var list tagList
	if ref.Context().RegistryStr() == registryByAge {
		key.subject = ref.Name()
		list.skipTo = from
	}
	return l.ask(ctx, q, key, ref, list.read)
}

func (l *Lookup) search(ctx context.Context, q Query, ref name.Reference, current version) *versionSearch {
	created := func(tag string) (time.Time, error) { return l.created(ctx, q, ref.Context().Tag(tag)) }
	return &versionSearch{current: current, created: created}
}

// tagList reads the tags of a repository that have a version.
type tagList struct {
	// skipTo is set if the registry lists tags by their age. A long list then lacks some tags before this one.
	skipTo string
}

func (t tagList) read(ctx context.Context, puller *remote.Puller, ref name.Reference) (tags []string, _ error) {
	lister, err := puller.Lister(ctx, ref.Context())
	if err != nil {
		return nil, err
	}
	for pages := 1; lister.HasNext(); pages++ {
		if pages > maxTagPages || len(tags) > maxVersions {
			return tags, errs.New(errs.Exhausted, "%s has too many tags to look for newer versions", ref.Context())
		}
		page, err := lister.Next(ctx)
		if err != nil {
			return tags, err
		}
		for _, tag := range page.Tags {
			if _, ok := parseVersion(tag); ok {
				tags = append(tags, tag)
			}
		}
		if pages == pagesBeforeSkip && t.skipTo != "" && !slices.Contains(tags, t.skipTo) {
			page.Next = continueAfter(page.Next, t.skipTo) // The lister follows this field.
		}
	}
	return tags, nil
}

// continueAfter makes the URL of a list's next page begin after another tag, if that URL names a tag.
func continueAfter(next, tag string) string {
	u, err := url.Parse(next)
	if err != nil || !u.Query().Has("last") {
		return next
	}
	query := u.Query()
	query.Set("last", tag)
	u.RawQuery = query.Encode()
	return u.String()
}

// versionSearch chooses the newer versions of one tag.
type versionSearch struct {
	current version
	known   []string // see NewerVersions
	// created returns the date of a tag's image. The error is errs.NotFound if this machine could not run the image.
	created func(tag string) (time.Time, error)
	dates   int // how many it has asked for
}

func (s *versionSearch) among(tags []string) ([]string, error) {
	newer, err := s.choose(s.current.successors(tags, version.follows))
	if len(newer) > 0 || err != nil {
		return newer, err
	}
	return s.choose(s.current.successors(tags, version.followsInOtherForm))
}

// choose returns the first candidate of the current major version that is newer, and the first of the other ones.
func (s *versionSearch) choose(candidates []version) (newer []string, _ error) {
	isOwnMajor := func(v version) bool { return v.major() == s.current.major() }
	higherMajors := slices.DeleteFunc(slices.Clone(candidates), isOwnMajor)
	for _, group := range [][]version{candidates[len(higherMajors):], higherMajors} {
		tag, err := s.first(group)
		if err != nil {
			return newer, err
		}
		if tag != "" {
			newer = append(newer, tag)
		}
	}
	return newer, nil
}

// first returns the first of the candidates that is newer, or "".
func (s *versionSearch) first(candidates []version) (string, error) {
	oldMajors := map[uint64]bool{}
	for _, v := range candidates {
		if oldMajors[v.major()] {
			continue
		}
		isOld, err := s.isOld(v.tag)
		switch {
		case errs.Is(err, errs.NotFound):
		case err != nil:
			return "", fmt.Errorf("find out whether the tag %s is newer: %w", v.tag, err)
		case !isOld:
			return v.tag, nil
		case v.major() != s.current.major():
			oldMajors[v.major()] = true // Its lower tags are from the same abandoned scheme.
		}
	}
	return "", nil
}

// isOld reports whether the image of a tag is known to be much older than that of the current tag.
func (s *versionSearch) isOld(tag string) (bool, error) {
	if slices.Contains(s.known, tag) {
		return false, nil
	}
	if s.dates == maxDates {
		return false, errs.New(errs.Exhausted, "%d higher tags have old or unusable images", maxDates)
	}
	s.dates++
	created, err := s.created(tag)
	if err != nil || created.Year() < firstImageYear {
		return false, err
	}
	own, err := s.created(s.current.tag)
	if err != nil && !errs.Is(err, errs.NotFound) {
		return false, err
	}
	return own.Sub(created) > maxAgeGap, nil
}

// created returns the date of a tag's image for this machine.
func (l *Lookup) created(ctx context.Context, q Query, tag name.Tag) (time.Time, error) {
	key := question{what: "read the date of", subject: tag.Name()}
	values, err := l.ask(ctx, q, key, tag, readDate)
	if err != nil {
		return time.Time{}, err
	}
	return time.Parse(time.RFC3339, values[0])
}

func readDate(ctx context.Context, puller *remote.Puller, ref name.Reference) ([]string, error) {
	config, err := readConfig(ctx, puller, ref)
	// A registry may still list a tag whose image it has deleted.
	if statusOf(err) == http.StatusNotFound || errors.Is(err, remote.ErrSchema1) || errors.Is(err, errNoImage) {
		return nil, errs.New(errs.NotFound, "%s has no image for this machine", ref)
	}
	if err != nil {
		return nil, err
	}
	return []string{config.Created.Format(time.RFC3339)}, nil
}

func readConfig(ctx context.Context, puller *remote.Puller, ref name.Reference) (*v1.ConfigFile, error) {
	found, err := puller.Get(ctx, ref)
	if err != nil {
		return nil, err
	}
	content, err := contentOf(found)
	if err != nil {
		return nil, err
	}
	single, err := forThisMachine(content)
	if err != nil {
		return nil, err
	}
	return single.ConfigFile()
}

// statusOf returns the HTTP status with which a registry has refused a request, or else 0.
func statusOf(err error) int {
	if refused, ok := errors.AsType[*transport.Error](err); ok {
		return refused.StatusCode
	}
	return 0
}

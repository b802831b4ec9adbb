package registry

import (
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"

	"waypoint/errs"
)

// This file finds the tags to which an update may move an app.

// buildCounter matches the end of a tag that counts the builds of one version, as in "4.0.9-ls99" and "2.1.0-debian-12-r7".
var buildCounter = regexp.MustCompile(`-(ls|r|build)\d+$`)

// yearAndMonth matches a calendar version by its zero. Each of those is a release of its own, as a major version is.
var yearAndMonth = regexp.MustCompile(`(^|:)v?[12]\d\.0[1-9]([.-][^:/]*)?$`)

// Successor is a newer tag of an image.
type Successor struct {
	Image  string // the whole name
	Number string // as VersionOf returns it
}

// VersionOf returns the number of an image's version, such as "1.2.3" for "v1.2.3-cuda", and its publisher. Both are empty
// if the tag has no version.
func VersionOf(image string) (publisher, number string) {
	ref, err := parse("docker-pull", image)
	if err != nil {
		return "", ""
	}
	v, ok := parseVersion(ref.Identifier())
	if !ok {
		return "", ""
	}
	return PublisherOf(image), v.number()
}

// PublisherOf returns the owner of an image's repository or, for Docker's official images, the repository itself.
func PublisherOf(image string) string {
	ref, err := parse("docker-pull", image)
	if err != nil {
		return ""
	}
	repository := ref.Context()
	if repository.RegistryStr() == name.DefaultRegistry && path.Dir(repository.RepositoryStr()) == "library" {
		return repository.Name()
	}
	return path.Dir(repository.Name())
}

// HasMonth reports whether one of some images or tags has a version such as "24.04".
func HasMonth(tags ...string) bool { return slices.ContainsFunc(tags, yearAndMonth.MatchString) }

// Successors returns the newer tags that begin with the same one or two numbers as the image's tag, and are of the same
// variant. The highest comes first, and each version has one tag.
func (l *Lookup) Successors(ctx context.Context, q Query, sameNumbers int) ([]Successor, error) {
	ref, current, tags, err := l.listVersions(ctx, q)
	if err != nil || ref == nil {
		return nil, err
	}
	repository := strings.TrimSuffix(q.Image, ":"+current.tag)
	var list []Successor
	for _, v := range current.upgrades(tags, sameNumbers) {
		list = append(list, Successor{Image: repository + ":" + v.tag, Number: v.number()})
	}
	return list, nil
}

// IsNewer reports whether a successor has an image for this machine that is not much older than that of the query. Some
// publishers have given up a scheme with higher numbers. It reads manifests, which may count as pulls.
func (l *Lookup) IsNewer(ctx context.Context, q Query, s Successor) (bool, error) {
	ref, current, _, err := l.listVersions(ctx, q)
	if ref == nil {
		return false, err
	}
	isOld, err := l.search(ctx, q, ref, current).isOld(s.Image[strings.LastIndex(s.Image, ":")+1:])
	if errs.Is(err, errs.NotFound) {
		return false, nil
	}
	return !isOld && err == nil, err
}

func (v version) number() string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(v.numbers), "[]"), " ", ".")
}

// upgrades is like Lookup.Successors for a list of tags.
func (v version) upgrades(tags []string, sameNumbers int) []version {
	if len(v.numbers) > 1 && HasMonth(tags...) {
		sameNumbers = 2
	}
	if len(v.numbers) < sameNumbers || prereleasePattern.MatchString(v.suffix) {
		return nil
	}
	isUpgrade := func(other, current version) bool {
		return other.follows(current) && other.variant() == current.variant() &&
			slices.Equal(other.numbers[:sameNumbers], current.numbers[:sameNumbers])
	}
	hasSameNumbers := func(a, b version) bool { return slices.Equal(a.numbers, b.numbers) }
	return slices.CompactFunc(v.successors(tags, isUpgrade), hasSameNumbers)
}

// variant returns the suffix without what changes with each build. Its other numbers are those of other programs, as in
// "-pg16" and "-php8.3", which an update must not change.
func (v version) variant() string {
	return buildCounter.ReplaceAllString(longNumber.ReplaceAllString(v.suffix, commitMark), "")
}

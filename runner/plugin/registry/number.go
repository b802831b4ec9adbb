package registry

import (
	"context"
	"path"
	"slices"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// This file finds the version behind a tag without a number, such as "latest".

const (
	// maxCompared is how many of the highest tags are asked for their digests. Docker Hub counts none of that as a pull.
	maxCompared = 30

	versionLabel = "org.opencontainers.image.version"
	// nameLabel says of which image the version is. Those that are built on Ubuntu inherit both labels.
	nameLabel = "org.opencontainers.image.ref.name"
)

// NumberOf returns the version of a build in an image's repository, such as "1.9.0", or "" if it finds none. That is the
// number of a tag with the same digest, or else that of the build's label.
func (l *Lookup) NumberOf(ctx context.Context, q Query, digest string) (string, error) {
	ref, err := parse("docker-pull", q.Image)
	if err != nil {
		return "", err
	}
	tags, listErr := l.tagsToCompare(ctx, q, ref)
	for _, v := range highest(tags, maxCompared) {
		q.Image = ref.Context().Tag(v.tag).String()
		if found, _ := l.Digest(ctx, q); found == digest { // A registry may list a tag that it has deleted.
			return v.number(), nil
		}
	}

	build := ref.Context().Digest(digest)
	label, err := l.ask(ctx, q, question{what: "read the version of", subject: build.Name()}, build, readVersionLabel)
	if err != nil {
		return "", err
	}
	if v, ok := parseVersion(label[0]); ok && len(v.numbers) > 1 {
		return v.number(), nil
	}
	return "", listErr
}

// tagsToCompare returns the tags with a version, unless the registry would need too many pages for the newest ones.
func (l *Lookup) tagsToCompare(ctx context.Context, q Query, ref name.Reference) ([]string, error) {
	own, hasVersion := parseVersion(ref.Identifier())
	if !hasVersion && ref.Context().RegistryStr() == registryByAge {
		return nil, nil
	}
	return l.listTags(ctx, q, ref, own.tag)
}

// highest returns the highest versions among tags. A version comes before its variants and its short forms, and one
// without a dot comes last, since it may be a date or the number of a build.
func highest(tags []string, limit int) (list []version) {
	for _, tag := range tags {
		if v, ok := parseVersion(tag); ok && !prereleasePattern.MatchString(v.suffix) {
			list = append(list, v)
		}
	}

	rank := func(v version) []uint64 {
		var isPlain uint64
		if v.suffix == "" {
			isPlain = 1
		}
		return append([]uint64{min(uint64(len(v.numbers)), 2), isPlain}, v.numbers...)
	}
	slices.SortStableFunc(list, func(a, b version) int { return slices.Compare(rank(b), rank(a)) })
	return list[:min(len(list), limit)]
}

func readVersionLabel(ctx context.Context, puller *remote.Puller, ref name.Reference) ([]string, error) {
	config, err := readConfig(ctx, puller, ref)
	if err != nil {
		return nil, err
	}

	labels := config.Config.Labels
	if labels[nameLabel] == "ubuntu" && path.Base(ref.Context().RepositoryStr()) != "ubuntu" {
		return []string{""}, nil
	}
	return []string{labels[versionLabel]}, nil
}

// Latest returns the version behind the tag "latest" of an image's repository, or "" if that is not known.
func (l *Lookup) Latest(ctx context.Context, q Query) string {
	ref, err := parse("docker-pull", q.Image)
	if err != nil {
		return ""
	}
	latest := q
	latest.Image = ref.Context().Tag(name.DefaultTag).String()
	digest, err := l.Digest(ctx, latest)
	if err != nil {
		return "" // Many repositories have no such tag.
	}

	number, _ := l.NumberOf(ctx, q, digest) // Without it, nothing limits an update.
	return number
}

// Numbers returns the parts of a version such as "1.9.0".
func Numbers(number string) []uint64 {
	numbers, _ := numbersIn(number) // The text has been parsed before.
	return numbers
}

// IsAbove reports whether one version is higher than another, in the parts that both have.
func IsAbove(number, than string) bool {
	a, b := Numbers(number), Numbers(than)
	shared := min(len(a), len(b))
	return slices.Compare(a[:shared], b[:shared]) > 0
}

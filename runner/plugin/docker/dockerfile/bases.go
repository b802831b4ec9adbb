package dockerfile

import (
	"bytes"
	"context"
	"regexp"
	"slices"
	"strings"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

const (
	// maxLine is how many bytes of a line of a build's output are read.
	maxLine = 2 << 10
	// maxTags leaves room for lines that BuildKit repeats.
	maxTags = 8 * plugin.MaxBases
)

// fromLine matches the line for a FROM instruction in the output of BuildKit and of Podman.
var fromLine = regexp.MustCompile(`^(?:#\d+ \[[^\]]*\]|(?:\[\d+/\d+\] )?STEP \d+/\d+:) FROM ([\w.:/@-]+)`)

// tagLine matches the line with which BuildKit looks up a base that is not pinned by a digest.
var tagLine = regexp.MustCompile(`^#\d+ \[[^\]]*\] load metadata for ([\w.:/-]+)\s*$`)

// baseFinder reads the output of a build. That names the bases with all variables resolved, and only those of the stages
// that the build needs.
type baseFinder struct {
	line  []byte
	names []string
	tags  []string // of tagLine
}

func (f *baseFinder) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		f.line = append(f.line, part[:min(len(part), maxLine-len(f.line))]...)
		if !bytes.HasSuffix(part, []byte("\n")) {
			continue
		}
		match := fromLine.FindSubmatch(f.line)
		if match != nil && len(f.names) < plugin.MaxBases && !slices.Contains(f.names, string(match[1])) {
			f.names = append(f.names, string(match[1]))
		}
		if match := tagLine.FindSubmatch(f.line); match != nil && len(f.tags) < maxTags {
			f.tags = append(f.tags, string(match[1]))
		}
		f.line = f.line[:0]
	}
	return len(p), nil
}

// bases returns those that follow a tag, and are from a registry. The output lacks the digest of an image that the engine
// has already.
func (f *baseFinder) bases(ctx context.Context, images engine.ImageStore) (list []plugin.Base) {
	for _, full := range f.names {
		name, digest, _ := strings.Cut(full, "@")
		if f.isPinned(full) {
			continue
		}
		if own, err := images.Inspect(ctx, name); err == nil && (digest == "" || own.DigestIn(name) == "") {
			digest = own.DigestIn(name)
		}
		if digest != "" {
			name = strings.TrimPrefix(strings.TrimPrefix(name, "docker.io/library/"), "docker.io/")
			list = append(list, plugin.Base{Name: name, Digest: digest})
		}
	}
	return list
}

// isPinned reports whether the digest of a base is from the Dockerfile. BuildKit also adds the one that a tag has led to.
func (f *baseFinder) isPinned(base string) bool {
	name, _, hasDigest := strings.Cut(base, "@")
	return hasDigest && !slices.Contains(f.tags, name) && !slices.Contains(f.tags, name+":latest")
}

package registry

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var versionPattern = regexp.MustCompile(`^(\D*)(\d+(?:\.\d+)*)([\w.-]*)$`)

// version is a tag with numbers, such as "v1.27-alpine".
type version struct {
	tag            string
	prefix, suffix string
	numbers        []uint64
	majorDigits    int
}

func parseVersion(tag string) (_ version, ok bool) {
	parts := versionPattern.FindStringSubmatch(tag)
	if parts == nil || len(tag) > maxTag {
		return version{}, false
	}
	fields := strings.Split(parts[2], ".")
	v := version{tag: tag, prefix: parts[1], suffix: parts[3], majorDigits: len(fields[0])}
	for _, field := range fields {
		number, err := strconv.ParseUint(field, 10, 64)
		if err != nil {
			return version{}, false
		}
		v.numbers = append(v.numbers, number)
	}
	return v, true
}

// hasFormOf reports whether two tags have the same prefix, suffix and precision. A first number that is much longer is
// a date or the number of a build: "20240329" does not follow "3".
func (v version) hasFormOf(current version) bool {
	return v.prefix == current.prefix && v.suffix == current.suffix && len(v.numbers) == len(current.numbers) &&
		v.majorDigits <= current.majorDigits+1
}

func (v version) isAfter(other version) bool { return slices.Compare(v.numbers, other.numbers) > 0 }

// newer returns the highest tag of the same major version and the highest of all, as far as these are higher than v.
func (v version) newer(tags []string) []string {
	sameMajor, highest := v, v
	for _, tag := range tags {
		other, ok := parseVersion(tag)
		if !ok || !other.hasFormOf(v) {
			continue
		}
		if other.numbers[0] == v.numbers[0] && other.isAfter(sameMajor) {
			sameMajor = other
		}
		if other.isAfter(highest) {
			highest = other
		}
	}
	return slices.Compact([]string{v.tag, sameMajor.tag, highest.tag})[1:]
}

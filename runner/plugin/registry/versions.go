package registry

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// commitMark stands for the hash of a commit in a tag. No tag has this character.
const commitMark = "@"

var (
	versionPattern = regexp.MustCompile(`^(\D*)(\d+(?:\.\d+)*)([\w.@-]*)$`)
	numberPattern  = regexp.MustCompile(`\d+`)
	wordPattern    = regexp.MustCompile(`[[:alnum:]]+`)
	// hashPattern also matches the hash in the output of "git describe", which begins with "g".
	hashPattern = regexp.MustCompile(`^g?[0-9a-f]{7,}$`)
	// longNumber matches a date, or a hash that happens to have only digits.
	longNumber        = regexp.MustCompile(`\d{7,}`)
	variantPattern    = regexp.MustCompile(`[a-z]{2}`)
	prereleasePattern = regexp.MustCompile(`^[.-]?(alpha|beta|rc)[.-]?\d*$`)
)

// version is a tag with numbers, such as "v1.27-alpine3.20" or "3.1.4-ls201".
type version struct {
	tag            string
	prefix, suffix string   // with commitMark in place of hashes
	numbers        []uint64 // those between prefix and suffix
	suffixNumbers  []uint64
	suffixForm     string // the suffix without its numbers
	majorDigits    int
}

// markCommits replaces the hashes of commits in a tag, because their digits have no order.
func markCommits(tag string) string {
	return wordPattern.ReplaceAllStringFunc(tag, func(word string) string {
		if hashPattern.MatchString(word) && strings.ContainsAny(word, "abcdefg") {
			return commitMark
		}
		return word
	})
}

func parseVersion(tag string) (_ version, ok bool) {
	if len(tag) > maxTag || strings.Contains(tag, commitMark) {
		return version{}, false
	}
	parts := versionPattern.FindStringSubmatch(markCommits(tag))
	if parts == nil {
		return version{}, false
	}
	major, _, _ := strings.Cut(parts[2], ".")
	numbers, ok := numbersIn(parts[2])
	suffixNumbers, _ := numbersIn(parts[3])
	return version{
		tag:           tag,
		prefix:        parts[1],
		suffix:        parts[3],
		numbers:       numbers,
		suffixNumbers: suffixNumbers,
		suffixForm:    numberPattern.ReplaceAllString(longNumber.ReplaceAllString(parts[3], commitMark), "#"),
		majorDigits:   len(major),
	}, ok
}

// numbersIn returns the numbers in a text, or false if one of them is too large.
func numbersIn(text string) (numbers []uint64, ok bool) {
	for _, digits := range numberPattern.FindAllString(text, -1) {
		number, err := strconv.ParseUint(digits, 10, 64)
		if err != nil {
			return nil, false
		}
		numbers = append(numbers, number)
	}
	return numbers, true
}

// NamesOnlyCommit reports whether an image's tag has the hash of a commit and no version, as "sha-1a2b3c4" does.
func NamesOnlyCommit(image string) bool {
	ref, err := parse("docker-pull", image)
	if err != nil {
		return false
	}
	_, isVersion := parseVersion(ref.Identifier())
	return !isVersion && strings.Contains(markCommits(ref.Identifier()), commitMark)
}

func (v version) major() uint64 { return v.numbers[0] }

// hasScaleOf reports whether the first numbers of two tags count the same thing. A much longer one is a date or the
// number of a build: "20240329" does not follow "3".
func (v version) hasScaleOf(current version) bool { return v.majorDigits <= current.majorDigits+1 }

// follows reports whether v is higher than the current tag, and differs from it only in its numbers and hashes.
func (v version) follows(current version) bool {
	hasForm := v.prefix == current.prefix && v.suffixForm == current.suffixForm && len(v.numbers) == len(current.numbers)
	if !hasForm || !v.hasScaleOf(current) {
		return false
	}
	if order := slices.Compare(v.numbers, current.numbers); order != 0 {
		return order > 0
	}
	areComparable := len(v.suffixNumbers) == len(current.suffixNumbers)
	return areComparable && slices.Compare(v.suffixNumbers, current.suffixNumbers) > 0
}

// followsInOtherForm reports whether v is a later release although its publisher has changed the form of the tags. It
// may have gained or lost a "v" or a number, and may have lost the suffix.
func (v version) followsInOtherForm(current version) bool {
	hasPrefix := strings.TrimSuffix(v.prefix, "v") == strings.TrimSuffix(current.prefix, "v")
	hasSuffix := v.suffix == "" || v.suffixForm == current.suffixForm
	mayBeBuildNumber := len(v.numbers) == 1 && len(current.numbers) > 1
	if !hasPrefix || !hasSuffix || mayBeBuildNumber || !v.hasScaleOf(current) {
		return false
	}
	// Only the numbers that both have count, because "1.2" may mean the same image as "1.2.5".
	shared := min(len(v.numbers), len(current.numbers))
	order := slices.Compare(v.numbers[:shared], current.numbers[:shared])
	endsPrerelease := prereleasePattern.MatchString(current.suffix) && v.suffix == "" && len(v.numbers) >= len(current.numbers)
	return order > 0 || (order == 0 && endsPrerelease)
}

// successors returns the tags that follow v by a rule, the highest one first. Among those with the same version, the
// variant of v comes first: "0.8-pg16" is the successor of "0.7-pg16", and "0.8-pg17" is not.
func (v version) successors(tags []string, follows func(other, current version) bool) (list []version) {
	for _, tag := range tags {
		if other, ok := parseVersion(tag); ok && follows(other, v) {
			list = append(list, other)
		}
	}
	isVariant := variantPattern.MatchString(v.suffix)
	preference := func(other version) int {
		if isVariant && other.suffix == v.suffix {
			return 1
		}
		return 0
	}
	slices.SortFunc(list, func(a, b version) int {
		return cmp.Or(
			slices.Compare(b.numbers, a.numbers),
			preference(b)-preference(a),
			slices.Compare(b.suffixNumbers, a.suffixNumbers),
			cmp.Compare(b.tag, a.tag),
		)
	})
	return list
}

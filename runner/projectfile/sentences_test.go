package projectfile_test

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"unicode"
)

var (
	// statesDefault matches a description that says what happens without the attribute.
	statesDefault = regexp.MustCompile(`(?i)\bdefault\b|\bignored\b`)
	// codeSpan matches text whose periods and capitals are not those of a sentence.
	codeSpan = regexp.MustCompile("`[^`]*`|\\]\\([^)]*\\)")
	// noVerb matches the words with which fragments continue after their subject, as in "Port of the Service".
	noVerb = regexp.MustCompile(`^(a|an|the|of|for|in|on|to|with|by|from|that|which|such|instead|like|as|or|and)\b`)
)

// withSubject checks that a comment consists of whole sentences, of which the first has the subject goName. It
// returns the comment with another subject.
func withSubject(comment, goName, subject string) (string, error) {
	rest, found := strings.CutPrefix(comment, goName)
	hasPredicate := strings.HasPrefix(rest, " ") || strings.HasPrefix(rest, ", ")
	if !found || !hasPredicate || noVerb.MatchString(strings.TrimLeft(rest, ", ")) {
		return "", fmt.Errorf("begin with %q and a verb", goName)
	}
	return subject + rest, checkSentences(subject + rest)
}

// checkSentences refuses the usual signs of fragments. It cannot tell whether the sentences are clear.
func checkSentences(text string) error {
	plain := strings.ReplaceAll(codeSpan.ReplaceAllString(text, "Code"), "*", "")
	if !strings.HasSuffix(plain, ".") {
		return errors.New("end it with a period")
	}
	if strings.Contains(plain, ";") || strings.Contains(strings.ToLower(plain), "default:") {
		return errors.New(`write separate sentences, such as "The default is 1.", instead of a list of notes`)
	}
	for sentence := range strings.SplitSeq(plain, ". ") {
		words := strings.Fields(sentence)
		isReference := len(words) > 1 && words[0] == "See"
		if len(words) < 3 && !isReference {
			return fmt.Errorf("%q is too short to be a sentence", sentence)
		}
		if !unicode.IsUpper(rune(words[0][0])) {
			return fmt.Errorf("%q does not begin like a sentence", sentence)
		}
	}
	return nil
}

func TestReferenceRefusesFragments(t *testing.T) {
	types := structs{}
	port := func(doc string) field { return field{goName: "Port", name: "port", kind: "optional", doc: doc} }
	block := func(doc string) field { return field{goName: "TLS", name: "tls", kind: "block", doc: doc} }

	got, err := types.describe(port("Port is the port of the Service. The default is 80."))
	if want := "`port` is the port of the Service. The default is 80."; got != want || err != nil {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	trailing := port("Port is the port of the Service. The default is 80.")
	trailing.trailing = "of the Service"
	for _, c := range []struct {
		field field
		want  string
	}{
		{trailing, "above the field"},
		{port(""), "begin with"},
		{port("of the Service; default: 80"), "begin with"},
		{port("Ports are open by default."), "begin with"},
		{port("Port of the Service. The default is 80."), "begin with"},
		{port("Port is 80 by default"), "period"},
		{port("Port is the port of the Service; default: 80."), "separate sentences"},
		{port("Port is the port of the Service. Default 80."), "too short"},
		{port("Port is the port of the Service. by default it is 80."), "does not begin"},
		{port("Port is the port of the Service."), "what the default is"},
		{block(""), "begin with"},
		{block("certificate for HTTPS"), "begin with"},
	} {
		if _, err := types.describe(c.field); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v, want %q", c.field, err, c.want)
		}
	}
}

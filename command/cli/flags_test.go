package cli

import (
	"strings"
	"testing"
)

func TestFlagsMayFollowArguments(t *testing.T) {
	f := NewFlags()
	var asJSON bool
	JSONFlag(f, &asJSON)
	rest, err := f.Parse([]string{"a", "-json", "b", "--", "-c"}, false)
	if err != nil || !asJSON || strings.Join(rest, " ") != "a b -c" {
		t.Errorf("got %q, json %v, %v", rest, asJSON, err)
	}
	f = NewFlags()
	asJSON = false
	JSONFlag(f, &asJSON)
	rest, err = f.Parse([]string{"a", "-json"}, true)
	if err != nil || asJSON || strings.Join(rest, " ") != "a -json" {
		t.Errorf("verbatim: got %q, json %v, %v", rest, asJSON, err)
	}
}

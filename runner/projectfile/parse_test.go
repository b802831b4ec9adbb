package projectfile

import (
	"runtime/debug"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/internal/hclfile"
)

func TestDeeplyNestedProjectFileIsRejected(t *testing.T) {
	defer debug.SetMaxStack(debug.SetMaxStack(32 << 20)) // more of it ends the process
	for _, part := range []string{"(", "[", "{a=", "!", "-", "a?b:", "1+", "\"${", "a{", "%{", "a.", "a[", "f("} {
		nested := func(parts int) error {
			_, err := LoadProject(write(t, "project = "+strings.Repeat(part, parts)+"1"), Options{})
			return err
		}
		for _, parts := range []int{hclfile.MaxNesting, hclfile.MaxStatement / 4} {
			_ = nested(parts) // some are valid; none may crash the process
		}
		if err := nested(hclfile.MaxStatement + 1); !errs.Is(err, errs.Invalid) {
			t.Errorf("%s: %v", part, err)
		}
	}
}

func TestWhatIsSlowToParseIsRejected(t *testing.T) {
	for value, want := range map[string]string{
		strings.Repeat("9", 100_000): "has a number of more than 4096 characters",
		"<<E\n" + strings.Repeat(strings.Repeat("x", 60)+"\n", 10_000) + "E\n": "has a text with too many lines",
	} {
		_, err := LoadProject(write(t, "project = "+value), Options{})
		if !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %.200v, want %s", err, want)
		}
	}
}

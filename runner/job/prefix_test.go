package job

import (
	"fmt"
	"strings"
	"testing"
)

func TestLinesOfAppsDoNotMix(t *testing.T) {
	var out strings.Builder
	a, b := &prefixWriter{out: &out, prefix: "a | "}, &prefixWriter{out: &out, prefix: "b | "}
	fmt.Fprint(a, "one")
	fmt.Fprint(b, "10%\r100%\r\nrest")
	fmt.Fprint(a, " line\n\n")
	b.flush()
	if want := "b | 100%\na | one line\na | \nb | rest\n"; out.String() != want {
		t.Errorf("the output is %q", out.String())
	}
}

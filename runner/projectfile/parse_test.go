package projectfile

import (
	"runtime/debug"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"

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
		for _, parts := range []int{hclfile.MaxNesting, maxTokens / 4} {
			_ = nested(parts) // some are valid; none may crash the process
		}
		if err := nested(maxTokens + 1); !errs.Is(err, errs.Invalid) {
			t.Errorf("%s: %v", part, err)
		}
	}
}

func TestDeeplyNestedInputOfFunctionsIsRejected(t *testing.T) {
	defer debug.SetMaxStack(debug.SetMaxStack(32 << 20)) // more of it ends the process
	dir := t.TempDir()
	for _, n := range []int{hclfile.MaxNesting, 9999, 50_000} {
		lists := strings.Repeat("[", n) + strings.Repeat("]", n)
		put(t, dir, map[string]string{
			"lists": lists, "templates": strings.Repeat("${\"", n) + strings.Repeat("\"}", n), "selector": strings.Repeat("(", n),
		})
		for _, call := range []string{
			`jsondecode(file("lists"))`, `yamldecode(file("lists"))`, `templatefile("templates")`, `selectormatch(labels, file("selector"))`,
		} {
			if _, err := evaluate(t, dir, "length(["+call+"])"); n > hclfile.MaxNesting && !errs.Is(err, errs.Invalid) {
				t.Errorf("%s with %d levels: %v", call, n, err)
			}
		}
		e := newEvaluator("", nil)
		e.meter.run(func() hcl.Diagnostics {
			if _, err := e.literal(lists); n > hclfile.MaxNesting && err == nil {
				t.Errorf("a variable with %d levels is valid", n)
			}
			return nil
		})
	}
}

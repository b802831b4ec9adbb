package eval_test

import (
	"runtime/debug"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"waypoint/errs"
	"waypoint/internal/hclfile"
	"waypoint/runner/projectfile/eval"
)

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
		e := eval.New("", nil)
		e.Run(func() hcl.Diagnostics {
			_, err := e.ParseValue("v", lists, cty.EmptyTuple, cty.DynamicPseudoType)
			if n > hclfile.MaxNesting && err == nil {
				t.Errorf("a variable with %d levels is valid", n)
			}
			return nil
		})
	}
}

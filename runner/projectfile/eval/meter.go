package eval

import (
	"sync/atomic"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// maxWork bounds what the evaluation of a file may cost: about the bytes of all values that its
// expressions have on their way to the result, and more for slow functions. Otherwise a few
// nested loops, or strings made of each other, could take any time and memory.
const (
	maxWork   = 32 << 20
	valueCost = 64      // of a value, besides its text
	errorCost = 4 << 10 // of an error
)

// meter counts the cost of an evaluation and ends it when it becomes too high.
type meter struct{ left atomic.Int64 }

// exhausted is the value with which spend panics: loops continue after errors.
type exhausted struct{}

// run evaluates expressions, with the whole budget.
func (m *meter) run(fn func() hcl.Diagnostics) (diags hcl.Diagnostics) {
	m.left.Store(maxWork)
	defer func() {
		r := recover()
		if _, ok := r.(exhausted); r != nil && !ok {
			panic(r)
		}
		if m.left.Load() < 0 { // functions turn panics into errors
			diags = hcl.Diagnostics{{Severity: hcl.DiagError, Summary: "The file takes too much time and memory",
				Detail: "Make the loops and values of its expressions smaller."}}
		}
	}()
	return fn()
}

func (m *meter) spend(cost int64) {
	if m.left.Add(-min(cost, maxWork+1)) < 0 {
		panic(exhausted{})
	}
}

// install makes the expressions in a tree metered.
func (m *meter) install(tree hclsyntax.Node) { hclsyntax.Walk(tree, installer{m}) }

// installer replaces the expressions of each node after visiting them.
type installer struct{ meter *meter }

func (installer) Enter(hclsyntax.Node) hcl.Diagnostics { return nil }

func (i installer) Exit(node hclsyntax.Node) hcl.Diagnostics {
	switch n := node.(type) {
	case *hclsyntax.Attribute:
		i.wrap(&n.Expr)
	case *hclsyntax.FunctionCallExpr:
		i.wrapAll(n.Args)
	case *hclsyntax.TupleConsExpr:
		i.wrapAll(n.Exprs)
	case *hclsyntax.TemplateExpr:
		i.wrapAll(n.Parts)
	case *hclsyntax.ObjectConsExpr:
		for at := range n.Items {
			i.wrap(&n.Items[at].ValueExpr)
		}
	case *hclsyntax.ForExpr:
		i.wrap(&n.CollExpr, &n.KeyExpr, &n.ValExpr, &n.CondExpr)
	case *hclsyntax.ConditionalExpr:
		i.wrap(&n.TrueResult, &n.FalseResult)
	case *hclsyntax.BinaryOpExpr:
		i.wrap(&n.LHS, &n.RHS)
	case *hclsyntax.IndexExpr:
		i.wrap(&n.Collection, &n.Key)
	case *hclsyntax.SplatExpr:
		i.wrap(&n.Source, &n.Each)
	case *hclsyntax.TemplateJoinExpr:
		i.wrap(&n.Tuple)
	}
	return nil
}

func (i installer) wrapAll(list []hclsyntax.Expression) {
	for at := range list {
		i.wrap(&list[at])
	}
}

func (i installer) wrap(list ...*hclsyntax.Expression) {
	for _, expr := range list {
		if literal, ok := (*expr).(*hclsyntax.LiteralValueExpr); *expr == nil || ok && literal.Val.Type() == cty.String {
			continue // its text is in the file
		}
		*expr = i.meter.wrap(*expr)
	}
}

func (m *meter) wrap(expr hclsyntax.Expression) hclsyntax.Expression {
	return metered{&hclsyntax.ParenthesesExpr{Expression: expr, SrcRange: expr.Range()}, m}
}

// metered is an expression whose value has its cost. As parentheses, it shows what it wraps to
// those who walk the tree.
type metered struct {
	*hclsyntax.ParenthesesExpr
	meter *meter
}

// Value evaluates the expression.
func (e metered) Value(scope *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	value, diags := e.Expression.Value(scope)
	e.meter.spend(costOf(value) + errorCost*int64(len(diags)))
	return value, diags
}

// UnwrapExpression is for functions of hcl that need a certain kind of expression.
func (e metered) UnwrapExpression() hcl.Expression { return e.Expression }

// costOf returns the cost of a value. It counts no further than maxWork.
func costOf(value cty.Value) int64 {
	cost := int64(valueCost)
	switch {
	case !value.IsKnown() || value.IsNull():
	case value.Type() == cty.String:
		cost += int64(len(value.AsString()))
	case value.Type() == cty.Number:
		// A short number such as 1e999999999 can have many digits as text.
		exponent := int64(value.AsBigFloat().MantExp(nil))
		cost += max(exponent, -exponent) / 3
	case value.CanIterateElements():
		for it := value.ElementIterator(); it.Next() && cost <= maxWork; {
			_, element := it.Element()
			cost += costOf(element)
		}
	}
	return cost
}

package eval

import (
	"sync/atomic"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

const (
	// maxWork is the budget for one evaluation. Its unit is roughly a byte of the values that expressions
	// produce on their way to the result; slow functions cost more (see extraCosts). Without a budget, a few nested
	// loops, or strings that are made of each other, could take any amount of time and memory.
	maxWork = 32 << 20
	// valueCost is the cost of every value, in addition to the length of its text.
	valueCost = 64
	// errorCost is the cost of every diagnostic that an expression returns.
	errorCost = 4 << 10
)

// meter counts down the budget of an evaluation, and interrupts the evaluation when nothing is left.
type meter struct{ left atomic.Int64 }

// exhausted is the value with which spend panics. An error would not do, because HCL's loops continue after errors.
type exhausted struct{}

// run calls fn, which evaluates expressions, with the whole budget.
func (m *meter) run(fn func() hcl.Diagnostics) (diags hcl.Diagnostics) {
	m.left.Store(maxWork)
	defer func() {
		r := recover()
		_, isExhausted := r.(exhausted)
		if r != nil && !isExhausted {
			panic(r)
		}
		// The budget decides, not the panic: inside a function call, cty turns a panic into an error.
		if m.left.Load() < 0 {
			diags = hcl.Diagnostics{{
				Severity: hcl.DiagError,
				Summary:  "The file takes too much time and memory",
				Detail:   "Make the loops and values of its expressions smaller.",
			}}
		}
	}()
	return fn()
}

// spend takes a cost from the budget. It panics with exhausted if the budget is used up.
func (m *meter) spend(cost int64) {
	if m.left.Add(-min(cost, maxWork+1)) < 0 {
		panic(exhausted{})
	}
}

// install changes a syntax tree so that the values of its expressions are charged to the budget.
func (m *meter) install(tree hclsyntax.Node) { hclsyntax.Walk(tree, installer{m}) }

// installer is a walker that replaces the children of each node with metered ones, after it has visited them.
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
		if *expr == nil {
			continue
		}
		// A literal string costs nothing, because its text is already in the file.
		if literal, ok := (*expr).(*hclsyntax.LiteralValueExpr); ok && literal.Val.Type() == cty.String {
			continue
		}
		*expr = i.meter.wrap(*expr)
	}
}

func (m *meter) wrap(expr hclsyntax.Expression) hclsyntax.Expression {
	return metered{&hclsyntax.ParenthesesExpr{Expression: expr, SrcRange: expr.Range()}, m}
}

// metered is an expression whose value is charged to a budget. It embeds parentheses, so that walkers of the
// syntax tree still find the expression inside.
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

// UnwrapExpression returns the expression inside, for functions such as hcl.ExprMap that need a certain kind.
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

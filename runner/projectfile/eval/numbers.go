package eval

import (
	"regexp"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// plainNumber matches the numbers that HCL writes as they were typed.
var plainNumber = regexp.MustCompile(`^-?(0|[1-9]\d{0,49})(\.\d{0,49}[1-9])?$`)

// hugeNumber matches those that are rather hashes, and would have too many digits.
var hugeNumber = regexp.MustCompile(`[eE][+-]?\d{3}`)

// numberTexts keeps the text of numbers such as 1.10, 01234 and 12e4567, which are often versions,
// postcodes and hashes. They become strings, which HCL converts wherever it needs a number. Only
// operators and a few functions tell the two apart, and get the number.
type numberTexts struct {
	defaults  map[string]string // the text of defaults that make a variable a number, by its name
	sources   map[string]string // that of other defaults, which may be lists or maps with numbers
	asNumbers cty.Value         // "var" for operators and those functions; NilVal: the usual one
}

// prepare makes a tree that was parsed from src ready for evaluation.
func prepare(e *Evaluator, tree hclsyntax.Node, src []byte) {
	hclsyntax.Walk(tree, &numberWalker{numberTexts: &e.numbers, src: src, exempt: map[hclsyntax.Node]bool{}})
	e.meter.install(tree)
}

// numberWalker turns numbers into strings.
type numberWalker struct {
	*numberTexts
	src    []byte
	exempt map[hclsyntax.Node]bool // nodes in which numbers stay
	depth  int                     // of such nodes around the current one
}

func (w *numberWalker) Enter(node hclsyntax.Node) hcl.Diagnostics {
	switch n := node.(type) {
	case *hclsyntax.Block:
		w.noteDefault(n)
	case *hclsyntax.LiteralValueExpr:
		w.keepText(n)
	case *hclsyntax.UnaryOpExpr:
		w.keepText(n)
		w.exempt[n] = true
	case *hclsyntax.ObjectConsKeyExpr: // m[01] is m["1"]
		w.exempt[n] = true
	case *hclsyntax.BinaryOpExpr:
		w.needNumbers(&n.LHS, &n.RHS)
	case *hclsyntax.FunctionCallExpr:
		if slices.Contains([]string{"contains", "jsonencode", "yamlencode"}, n.Name) {
			for i := range n.Args {
				w.needNumbers(&n.Args[i])
			}
		}
	}
	if w.isExempt(node) {
		w.depth++
	}
	return nil
}

func (w *numberWalker) Exit(node hclsyntax.Node) hcl.Diagnostics {
	if w.isExempt(node) {
		w.depth--
	}
	return nil
}

func (w *numberWalker) isExempt(node hclsyntax.Node) bool {
	switch node.(type) {
	case *hclsyntax.Attribute, *hclsyntax.UnaryOpExpr, *hclsyntax.ObjectConsKeyExpr, *rescoped: // some others cannot be keys of a map
		return w.exempt[node]
	}
	return false
}

// number returns the literal of a number that may have a sign, or nil, and the text of both.
func (w *numberWalker) number(node hclsyntax.Node) (*hclsyntax.LiteralValueExpr, string) {
	literal, _ := node.(*hclsyntax.LiteralValueExpr)
	if sign, ok := node.(*hclsyntax.UnaryOpExpr); ok && sign.Op == hclsyntax.OpNegate {
		if sign.SymbolRange.End == sign.Val.Range().Start { // "- 1" is no text of a number
			literal, _ = sign.Val.(*hclsyntax.LiteralValueExpr)
		}
	}
	if literal == nil || literal.Val.Type() != cty.Number {
		return nil, ""
	}
	return literal, string(node.Range().SliceBytes(w.src))
}

func (w *numberWalker) keepText(node hclsyntax.Node) {
	literal, text := w.number(node)
	if literal == nil || w.depth > 0 || plainNumber.MatchString(text) {
		return
	}
	if sign, ok := node.(*hclsyntax.UnaryOpExpr); ok {
		sign.Op = &hclsyntax.Operation{Type: cty.String, Impl: textFunction("", func(args []string) (string, error) { return args[0], nil }, "text")}
	}
	literal.Val = cty.StringVal(text)
}

// noteDefault leaves a number alone that says what the type of a variable is.
func (w *numberWalker) noteDefault(block *hclsyntax.Block) {
	def := block.Body.Attributes["default"]
	if block.Type != "variable" || len(block.Labels) != 1 || def == nil {
		return
	}
	if literal, text := w.number(def.Expr); literal != nil && block.Body.Attributes["type"] == nil {
		w.exempt[def], w.defaults[block.Labels[0]] = true, text
	} else {
		w.sources[block.Labels[0]] = string(def.Expr.Range().SliceBytes(w.src))
	}
}

func (w *numberWalker) needNumbers(list ...*hclsyntax.Expression) {
	if w.depth > 0 {
		return
	}
	t := w.numberTexts
	for _, expr := range list {
		*expr = rescope(*expr, func(inner *hcl.EvalContext) {
			if t.asNumbers != cty.NilVal {
				inner.Variables = map[string]cty.Value{"var": t.asNumbers}
			}
		})
		w.exempt[*expr] = true
	}
}

// Variable is a variable of the project file with its value.
type Variable struct {
	Name  string
	Type  cty.Type
	Value cty.Value
	// IsGiven says that Value was parsed from Text. Otherwise Value is the default or a placeholder.
	IsGiven bool
	Text    string
}

// KeepNumberTexts returns the attributes of "var", in which numbers such as 1.10 are strings with the text that was
// typed. This concerns variables that are numbers only because their default is a number, and numbers in lists and maps
// without a type. The evaluator remembers the real numbers for operators. Root is the result of Root.
func (e *Evaluator) KeepNumberTexts(variables []Variable, root *hcl.EvalContext) map[string]cty.Value {
	asTexts := make(map[string]cty.Value, len(variables))
	asNumbers := make(map[string]cty.Value, len(variables))
	differ := false
	for _, v := range variables {
		asTexts[v.Name] = v.Value
		asNumbers[v.Name] = v.Value

		text, isNumber := e.numbers.defaults[v.Name]
		if v.IsGiven {
			text = v.Text
		} else if !isNumber {
			text = e.numbers.sources[v.Name]
		}
		if isNumber && !plainNumber.MatchString(text) {
			asTexts[v.Name] = cty.StringVal(text)
			differ = true
		} else if value, ok := e.withNumbers(v, text, root); ok {
			asNumbers[v.Name] = value
			differ = true
		}
	}
	if differ {
		e.numbers.asNumbers = cty.ObjectVal(asNumbers)
	}
	return asTexts
}

// withNumbers evaluates the text of a variable's list or map again, this time with numbers as HCL has them. It returns
// false unless the result has numbers where the variable's value has strings.
func (e *Evaluator) withNumbers(v Variable, text string, root *hcl.EvalContext) (cty.Value, bool) {
	if count(v.Value) == 0 || !hasTextNumbers(text) {
		return cty.NilVal, false
	}
	expr, diags := hclsyntax.ParseExpression([]byte(text), "", hcl.InitialPos)
	if diags.HasErrors() {
		return cty.NilVal, false
	}
	e.meter.install(expr)
	value, diags := e.meter.wrap(expr).Value(root)
	value, err := convert.Convert(value, v.Type)
	if diags.HasErrors() || err != nil {
		return cty.NilVal, false
	}
	return value, !value.Type().Equals(v.Value.Type())
}

// hasTextNumbers reports whether an expression has numbers that keep their text, and all of them can be numbers too.
func hasTextNumbers(expression string) (found bool) {
	tokens, _ := hclsyntax.LexExpression([]byte(expression), "", hcl.InitialPos)
	for _, token := range tokens {
		if token.Type == hclsyntax.TokenNumberLit {
			if hugeNumber.Match(token.Bytes) {
				return false
			}
			found = found || !plainNumber.Match(token.Bytes)
		}
	}
	return found
}

// rescoped is an expression with a scope of its own.
type rescoped struct {
	*hclsyntax.ParenthesesExpr
	fill func(inner *hcl.EvalContext)
}

func rescope(expr hclsyntax.Expression, fill func(inner *hcl.EvalContext)) hclsyntax.Expression {
	return &rescoped{&hclsyntax.ParenthesesExpr{Expression: expr, SrcRange: expr.Range()}, fill}
}

// Value evaluates the expression.
func (e *rescoped) Value(scope *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	if scope != nil {
		scope = scope.NewChild()
		e.fill(scope)
	}
	return e.Expression.Value(scope)
}

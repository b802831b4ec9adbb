package eval

import (
	"regexp"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// plainNumber matches the numbers that HCL prints exactly as they were typed.
var plainNumber = regexp.MustCompile(`^-?(0|[1-9]\d{0,49})(\.\d{0,49}[1-9])?$`)

// hugeNumber matches numbers such as 12e4567. They are more likely hashes, and would have too many digits as numbers.
var hugeNumber = regexp.MustCompile(`[eE][+-]?\d{3}`)

// numberTexts keeps the text of numbers such as 1.10, 01234 and 12e4567, which are often versions, postcodes and
// hashes. In the syntax tree they are replaced with strings, which HCL converts wherever it needs a number. Only
// operators and a few functions tell a string from a number, so their operands stay numbers.
type numberTexts struct {
	// numericDefaults has the source text of each default that is a number, by the name of its variable, unless the
	// variable has a type.
	numericDefaults map[string]string
	// otherDefaults has the source text of all other defaults, which may be lists or maps with numbers.
	otherDefaults map[string]string
	// asNumbers is the value of "var" in operands. It is cty.NilVal if operands can use the usual value.
	asNumbers cty.Value
}

// prepare makes a syntax tree that was parsed from src ready for evaluation.
func (e *Evaluator) prepare(tree hclsyntax.Node, src []byte) {
	hclsyntax.Walk(tree, &numberWalker{numberTexts: &e.numbers, src: src, exempt: map[hclsyntax.Node]bool{}})
	e.meter.install(tree)
}

// numberWalker replaces the numbers that must keep their text with strings.
type numberWalker struct {
	*numberTexts
	src []byte
	// exempt are the nodes inside which numbers stay numbers.
	exempt map[hclsyntax.Node]bool
	// depth is the number of exempt nodes around the current node.
	depth int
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
	case *hclsyntax.ObjectConsKeyExpr:
		// The key in { 01 = "a" } must become "1", because that is the key that the index in m[01] looks for.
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
	// Only these types are ever exempt. Some other nodes are slices or maps, which panic as keys of a Go map.
	switch node.(type) {
	case *hclsyntax.Attribute, *hclsyntax.UnaryOpExpr, *hclsyntax.ObjectConsKeyExpr, *rescoped:
		return w.exempt[node]
	}
	return false
}

// number returns the literal of a node that is a number, with or without a minus sign, and the source text of
// the whole node. For other nodes the literal is nil.
func (w *numberWalker) number(node hclsyntax.Node) (*hclsyntax.LiteralValueExpr, string) {
	literal, _ := node.(*hclsyntax.LiteralValueExpr)
	if sign, ok := node.(*hclsyntax.UnaryOpExpr); ok && sign.Op == hclsyntax.OpNegate {
		if sign.SymbolRange.End == sign.Val.Range().Start { // In "- 1", the sign is not part of the number's text.
			literal, _ = sign.Val.(*hclsyntax.LiteralValueExpr)
		}
	}
	if literal == nil || literal.Val.Type() != cty.Number {
		return nil, ""
	}
	return literal, string(node.Range().SliceBytes(w.src))
}

// keepText turns a node into a string if it is a number that HCL would print differently than it was typed.
func (w *numberWalker) keepText(node hclsyntax.Node) {
	literal, text := w.number(node)
	if literal == nil || w.depth > 0 || plainNumber.MatchString(text) {
		return
	}
	if sign, ok := node.(*hclsyntax.UnaryOpExpr); ok {
		// The string includes the sign, so the negation must return its operand unchanged.
		identity := textFunction("", func(args []string) (string, error) { return args[0], nil }, "text")
		sign.Op = &hclsyntax.Operation{Type: cty.String, Impl: identity}
	}
	literal.Val = cty.StringVal(text)
}

// noteDefault records the source text of a variable's default. If the default is a number from which the variable
// takes its type, it stays a number.
func (w *numberWalker) noteDefault(block *hclsyntax.Block) {
	attr := block.Body.Attributes["default"]
	if block.Type != "variable" || len(block.Labels) != 1 || attr == nil {
		return
	}
	name := block.Labels[0]
	literal, text := w.number(attr.Expr)
	if literal != nil && block.Body.Attributes["type"] == nil {
		w.exempt[attr] = true
		w.numericDefaults[name] = text
	} else {
		w.otherDefaults[name] = string(attr.Expr.Range().SliceBytes(w.src))
	}
}

// needNumbers makes expressions see real numbers, in their literals and in the variables that they read.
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

		text, isNumber := e.numbers.numericDefaults[v.Name]
		if v.IsGiven {
			text = v.Text
		} else if !isNumber {
			text = e.numbers.otherDefaults[v.Name]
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
	if countElements(v.Value) == 0 || !hasTextNumbers(text) {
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

// hasTextNumbers reports whether an expression has numbers that keep their text, and none of them is a huge number.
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

// rescoped is an expression that is evaluated in a child of its scope, which the function fill sets up.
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

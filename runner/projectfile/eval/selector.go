package eval

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	"github.com/zclconf/go-cty/cty/function"
)

// maxSelector is the length of the longest selector, in bytes. It limits the depth of the recursive parser.
const maxSelector = 4 << 10

// selectorToken matches a quoted text, an operator, a parenthesis, a word or a stray character.
var selectorToken = regexp.MustCompile("\"[^\"]*\"|`[^`]*`|[=!]=|[()]|[^\\s()=!\"`]+|\\S")

// addSelectorFunctions adds the functions that compare labels with selectors.
func (e *Evaluator) addSelectorFunctions(all map[string]function.Function) {
	labels := function.Parameter{Name: "labels", Type: cty.Map(cty.String)}
	all["selectormatch"] = function.New(&function.Spec{
		Description: "Returns true if the labels match a selector, such as `env == production and team != web`. " +
			"A selector can also use `or`, `not`, parentheses, `NAME contains TEXT`, `NAME matches REGEXP` " +
			"and `NAME is empty`.",
		Params: []function.Parameter{labels, {Name: "selector", Type: cty.String}},
		Type:   function.StaticReturnType(cty.Bool),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			found, err := e.selects(args[1].AsString(), args[0].AsValueMap())
			return cty.BoolVal(found), err
		},
	})
	all["selectorlookup"] = function.New(&function.Spec{
		Description: "Tries the keys of the map `selectors` in alphabetical order, as in `selectormatch`, " +
			"and returns " +
			"the value of the first key that the labels match. If they match none, it returns `default`.",
		Params: []function.Parameter{
			labels,
			{Name: "selectors", Type: cty.Map(cty.DynamicPseudoType)},
			{Name: "default", Type: cty.DynamicPseudoType},
		},
		Type: func(args []cty.Value) (cty.Type, error) { return args[1].Type().ElementType(), nil },
		Impl: func(args []cty.Value, result cty.Type) (cty.Value, error) {
			for it := args[1].ElementIterator(); it.Next(); {
				selector, value := it.Element()
				if found, err := e.selects(selector.AsString(), args[0].AsValueMap()); found || err != nil {
					return value, err
				}
			}
			return convert.Convert(args[2], result)
		},
	})
}

// selects reports whether labels match a selector.
func (e *Evaluator) selects(text string, labels map[string]cty.Value) (bool, error) {
	if len(text) > maxSelector {
		return false, fmt.Errorf("a selector is longer than %d KiB", maxSelector>>10)
	}
	s := &selector{labels: labels, meter: e.meter, tokens: selectorToken.FindAllString(text, -1)}
	found := s.or()
	if s.err == nil && len(s.tokens) > 0 {
		s.err = fmt.Errorf("%s is not expected", s.tokens[0])
	}
	if s.err != nil {
		return false, fmt.Errorf("the selector %q is invalid: %w", text, s.err)
	}
	return found, nil
}

// selector is a recursive-descent parser that evaluates a selector while it reads it. Each rule of the grammar is a
// method that reports whether the labels match. A label that is not set counts as empty.
type selector struct {
	labels map[string]cty.Value
	meter  *meter
	tokens []string // the tokens that have not been read yet
	err    error
}

// accept consumes the next token if it equals the given token, and reports whether it did.
func (s *selector) accept(token string) bool {
	found := len(s.tokens) > 0 && s.tokens[0] == token
	if found {
		s.tokens = s.tokens[1:]
	}
	return found
}

func (s *selector) fail(message string) {
	if s.err == nil {
		s.err = errors.New(message)
	}
	s.tokens = nil
}

func (s *selector) or() bool {
	found := s.and()
	for s.accept("or") {
		found = s.and() || found
	}
	return found
}

func (s *selector) and() bool {
	found := s.not()
	for s.accept("and") {
		found = s.not() && found
	}
	return found
}

func (s *selector) not() bool {
	if s.accept("not") {
		return !s.not()
	}
	if !s.accept("(") {
		return s.comparison()
	}
	found := s.or()
	if !s.accept(")") {
		s.fail("a closing parenthesis is missing")
	}
	return found
}

func (s *selector) comparison() bool {
	left := s.operand()
	if s.accept("is") {
		negated := s.accept("not")
		if !s.accept("empty") {
			s.fail(`after "is" comes "empty" or "not empty"`)
		}
		return (s.label(left) == "") != negated
	}
	negated := s.accept("not")
	found := false
	switch {
	case s.accept("=="):
		found = s.label(left) == s.operand()
	case s.accept("!="):
		found = s.label(left) != s.operand()
	case s.accept("contains"):
		found = strings.Contains(s.label(left), s.operand())
	case s.accept("in"):
		found = strings.Contains(s.label(s.operand()), left)
	case s.accept("matches"):
		found = s.matches(s.label(left), s.operand())
	default:
		s.fail("after " + left + ` comes an operator such as "=="`)
	}
	return found != negated
}

// operand returns the next token: the name of a label, or a value.
func (s *selector) operand() string {
	if len(s.tokens) == 0 || strings.Contains("()==!=", s.tokens[0]) {
		s.fail("a name or a value is missing")
		return ""
	}
	token := s.tokens[0]
	s.tokens = s.tokens[1:]
	return strings.Trim(token, "\"`")
}

// label returns the value of a label. Its name can be a JSON pointer, such as "/waypoint~1workspace".
func (s *selector) label(name string) string {
	if pointer, ok := strings.CutPrefix(name, "/"); ok {
		name = strings.NewReplacer("~1", "/", "~0", "~").Replace(pointer)
	}
	return knownString(s.labels[name])
}

func (s *selector) matches(text, pattern string) bool {
	s.meter.spend(matchingCost(pattern, text))
	found, err := regexp.MatchString(pattern, text)
	if err != nil {
		s.fail(err.Error())
	}
	return found
}

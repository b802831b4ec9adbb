package projectfile

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	"github.com/zclconf/go-cty/cty/gocty"

	"waypoint/internal/hclfile"
	"waypoint/runner/projectfile/eval"
)

// DecodeKnown is like Decode, for the time before the stage runs. It leaves out the attributes, and the elements of
// lists and maps, whose values are unknown. It returns the names of the attributes that are therefore incomplete,
// without the names of the blocks around them. Call Check first.
func (u *Use) DecodeKnown(target any, unknown eval.Unknown) (incomplete []string, err error) {
	if u.isEvaluated() {
		return nil, u.decodeEvaluated(target)
	}
	scope, restore := u.evaluator.ScopeWithout(u.scope, unknown)
	defer restore()
	d := &knownDecoder{scope: scope}
	err = u.run(func() hcl.Diagnostics { return d.body(u.body, reflect.ValueOf(target).Elem()) })
	return d.incomplete, cmp.Or(err, u.applyRestriction(target))
}

// knownDecoder decodes the known values of a body into a struct with gohcl tags.
type knownDecoder struct {
	scope      *hcl.EvalContext
	incomplete []string
}

func (d *knownDecoder) body(body hcl.Body, target reflect.Value) hcl.Diagnostics {
	schema, _ := gohcl.ImpliedBodySchema(target.Addr().Interface())
	content, _, diags := body.PartialContent(schema)
	for i := range target.NumField() {
		name, kind, _ := strings.Cut(target.Type().Field(i).Tag.Get("hcl"), ",")
		attr := content.Attributes[name]
		switch {
		case kind == "block":
			diags = append(diags, d.blocks(content.Blocks.OfType(name), target.Field(i))...)
		case attr != nil:
			diags = append(diags, d.attribute(attr, target.Field(i).Addr().Interface())...)
		}
	}
	return diags
}

// blocks decodes the blocks of one type, without their labels, into a struct, a pointer or a slice.
func (d *knownDecoder) blocks(blocks hcl.Blocks, field reflect.Value) hcl.Diagnostics {
	if len(blocks) > 1 && field.Kind() != reflect.Slice {
		extra := blocks[1]
		return hcl.Diagnostics{hclfile.Invalid(extra.DefRange, "Duplicate "+extra.Type+" block",
			"Only one "+extra.Type+" block is allowed.")}
	}
	var diags hcl.Diagnostics
	for i, block := range blocks {
		target := field
		if field.Kind() == reflect.Slice {
			field.Set(reflect.Append(field, reflect.Zero(field.Type().Elem())))
			target = field.Index(i)
		}
		if target.Kind() == reflect.Pointer {
			target.Set(reflect.New(target.Type().Elem()))
			target = target.Elem()
		}
		diags = append(diags, d.body(block.Body, target)...)
	}
	return diags
}

func (d *knownDecoder) attribute(attr *hcl.Attribute, target any) hcl.Diagnostics {
	value, diags := attr.Expr.Value(d.scope)
	if diags.HasErrors() {
		return diags
	}
	want, err := gocty.ImpliedType(target)
	if err != nil {
		// The field is an expression, which the plugin evaluates itself.
		d.incomplete = append(d.incomplete, attr.Name)
		return nil
	}
	converted, err := convert.Convert(value, want)
	if err != nil {
		detail := strconv.Quote(attr.Name) + " has the wrong type: " + err.Error() + "."
		if want.Equals(cty.List(cty.String)) && value.Type() == cty.String {
			detail += ` Write a list, such as ["first", "second"].`
		}
		return hcl.Diagnostics{hclfile.Invalid(attr.Expr.Range(), "Unsuitable value type", detail)}
	}
	if !converted.IsWhollyKnown() {
		d.incomplete = append(d.incomplete, attr.Name)
		var hasKnown bool
		converted, hasKnown = knownElements(converted)
		if !hasKnown {
			return nil
		}
	}
	return gohcl.DecodeExpression(hcl.StaticExpr(converted, attr.Expr.Range()), nil, target)
}

// knownElements returns a list or a map without its unknown elements, and whether any are left.
func knownElements(value cty.Value) (cty.Value, bool) {
	switch {
	case !value.IsKnown():
	case value.Type().IsListType():
		isUnknown := func(element cty.Value) bool { return !element.IsWhollyKnown() }
		known := slices.DeleteFunc(value.AsValueSlice(), isUnknown)
		return cty.TupleVal(known), len(known) > 0
	case value.Type().IsMapType():
		known := value.AsValueMap()
		maps.DeleteFunc(known, func(_ string, element cty.Value) bool { return !element.IsWhollyKnown() })
		return cty.ObjectVal(known), len(known) > 0
	}
	return cty.NilVal, false
}

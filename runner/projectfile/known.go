package projectfile

import (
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

// DecodeKnown is Decode before the stage runs. It leaves out attributes, and elements of lists and maps, whose
// values are unknown, and returns the names of these attributes, without those of their blocks. Call Check first.
func (u *Use) DecodeKnown(target any, unknown eval.Unknown) (incomplete []string, err error) {
	scope, restore := u.evaluator.ScopeWithout(u.scope, unknown)
	defer restore()
	d := &knownDecoder{scope: scope}
	err = u.run(func() hcl.Diagnostics { return d.body(u.body, reflect.ValueOf(target).Elem()) })
	return d.incomplete, err
}

// knownDecoder decodes what is known of bodies into structs with gohcl tags.
type knownDecoder struct {
	scope      *hcl.EvalContext
	incomplete []string
}

func (d *knownDecoder) body(body hcl.Body, target reflect.Value) hcl.Diagnostics {
	schema, _ := gohcl.ImpliedBodySchema(target.Addr().Interface())
	content, _, diags := body.PartialContent(schema)
	for i := range target.NumField() {
		name, kind, _ := strings.Cut(target.Type().Field(i).Tag.Get("hcl"), ",")
		switch attr := content.Attributes[name]; {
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
		return hcl.Diagnostics{hclfile.Invalid(blocks[1].DefRange, "Duplicate "+blocks[1].Type+" block", "Only one "+blocks[1].Type+" block is allowed.")}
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
	if err != nil { // the plugin evaluates it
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
		var some bool
		if converted, some = knownElements(converted); !some {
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
		known := slices.DeleteFunc(value.AsValueSlice(), func(element cty.Value) bool { return !element.IsWhollyKnown() })
		return cty.TupleVal(known), len(known) > 0
	case value.Type().IsMapType():
		known := value.AsValueMap()
		maps.DeleteFunc(known, func(_ string, element cty.Value) bool { return !element.IsWhollyKnown() })
		return cty.ObjectVal(known), len(known) > 0
	}
	return cty.NilVal, false
}

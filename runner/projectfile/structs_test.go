package projectfile_test

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"unicode"

	"waypoint/test/must"
)

// structs are the struct types of a package by name, as their comments and tags describe them. The
// type "package" has the comment of the package.
type structs map[string]*structType

type structType struct {
	name, doc string
	fields    []field
}

// field is a field with a gohcl tag.
type field struct {
	goName     string
	name, kind string // the two parts of the tag, such as "path" and "optional"
	typ        string // the name of the type, or its description
	repeated   bool   // whether the field is a slice
	doc        string // the comment above the field, as one line
	trailing   string // the comment after the field
}

// structsIn parses the package in a directory.
func structsIn(t *testing.T, dir string) structs {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	must.NoError(t, err)
	all, described := structs{"package": {}}, map[string]string{} // aliases
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		must.NoError(t, err)
		if file.Doc != nil {
			all["package"].doc = firstParagraph(file.Doc.Text())
		}
		all.read(file, described)
	}
	for _, s := range all {
		for i := range s.fields {
			if words, ok := described[s.fields[i].typ]; ok {
				s.fields[i].typ = words
			}
		}
	}
	return all
}

func (all structs) read(file *ast.File, described map[string]string) {
	for _, decl := range file.Decls {
		group, ok := decl.(*ast.GenDecl)
		if !ok {
			continue
		}
		for _, spec := range group.Specs {
			typ, ok := spec.(*ast.TypeSpec)
			if !ok {
				continue
			}
			doc := typ.Doc.Text()
			if doc == "" && len(group.Specs) == 1 {
				doc = group.Doc.Text()
			}
			if typ.Assign.IsValid() {
				described[typ.Name.Name] = strings.TrimSpace(typ.Comment.Text())
			}
			if body, ok := typ.Type.(*ast.StructType); ok {
				all[typ.Name.Name] = &structType{typ.Name.Name, oneLine(doc), fieldsOf(body)}
			}
		}
	}
}

func fieldsOf(body *ast.StructType) []field {
	var fields []field
	for _, f := range body.Fields.List {
		if f.Tag == nil || len(f.Names) == 0 {
			continue
		}
		tag, _ := strconv.Unquote(f.Tag.Value)
		name, kind, _ := strings.Cut(reflect.StructTag(tag).Get("hcl"), ",")
		_, repeated := f.Type.(*ast.ArrayType)
		fields = append(fields, field{
			goName:   f.Names[0].Name,
			name:     name,
			kind:     kind,
			typ:      typeWords(f.Type),
			repeated: repeated,
			doc:      oneLine(f.Doc.Text()),
			trailing: oneLine(f.Comment.Text()),
		})
	}
	return fields
}

// typeWords describes a type: "list of strings". Types of the package keep their name.
func typeWords(expr ast.Expr) string {
	switch typ := expr.(type) {
	case *ast.StarExpr:
		return typeWords(typ.X)
	case *ast.ArrayType:
		if inner := typeWords(typ.Elt); !strings.HasSuffix(inner, "Block") && !unicode.IsUpper(rune(inner[0])) {
			if values, ok := strings.CutPrefix(inner, "map of "); ok {
				return "list of maps of " + values
			}
			return "list of " + inner + "s"
		}
		return typeWords(typ.Elt)
	case *ast.MapType:
		return "map of " + typeWords(typ.Value) + "s"
	case *ast.SelectorExpr:
		return "any type"
	case *ast.Ident:
		switch typ.Name {
		case "int", "int32", "int64", "uint", "uint16", "uint32", "uint64", "float64":
			return "number"
		}
		return typ.Name
	}
	return fmt.Sprint(expr)
}

// fields returns the attributes and blocks of a type, with those of the structs that it includes.
func (all structs) fields(name string) []field {
	var list []field
	for _, f := range all[name].fields {
		switch f.kind {
		case "remain":
			if all[f.typ] != nil {
				list = append(list, all.fields(f.typ)...)
			}
		case "", "optional", "block":
			list = append(list, f)
		}
	}
	return list
}

// documented reports whether a block has a section of its own.
func (all structs) documented(name string) bool {
	return all[name] != nil && len(all.fields(name)) > 0
}

// withoutEffect matches the comments of what is only accepted for the files of HashiCorp Waypoint. The reference leaves
// these attributes and blocks to docs/guides/from-waypoint.md.
var withoutEffect = regexp.MustCompile("^(\\w+|Each `\\w+` block) (has no effect|is not supported)")

// usualDefault matches the defaults that the reference states once for all attributes.
var usualDefault = regexp.MustCompile(
	` (The default is false|There are none by default|It has no default|It is empty by default|By default, there are none)\.`)

// table describes the attributes and blocks of a type. It fails the test for each description that is not made of
// whole sentences.
func (all structs) table(t *testing.T, name string) string {
	text := "| name | type | meaning |\n|---|---|---|\n"
	for _, f := range all.fields(name) {
		if withoutEffect.MatchString(f.doc) {
			continue
		}
		meaning, err := all.describe(f)
		if err != nil {
			t.Errorf("the comment of %s, for %q in %s: %v", f.goName, f.name, name, err)
		}
		typ := f.typ
		switch f.kind {
		case "block":
			typ = "block"
		case "":
			typ += ", required"
		}
		text += fmt.Sprintf("| `%s` | %s | %s |\n", f.name, typ, cell(usualDefault.ReplaceAllString(meaning, "")))
	}
	return text + "\n"
}

// describe returns the comment of a field as the reference has it, with the attribute as its subject. A block without
// a comment is described by the first sentence of its type's comment.
func (all structs) describe(f field) (string, error) {
	if f.trailing != "" {
		return "", errors.New("write it above the field, in whole sentences")
	}
	if f.kind != "block" {
		text, err := withSubject(f.doc, f.goName, "`"+f.name+"`")
		if err == nil && f.kind == "optional" && !statesDefault.MatchString(f.doc[len(f.goName):]) {
			err = errors.New("say what the default is, or that there is none")
		}
		return text, err
	}
	subject := "The `" + f.name + "` block"
	if f.repeated && !strings.HasPrefix(f.doc, subject) {
		subject = "Each `" + f.name + "` block"
	}
	if f.doc == "" && all[f.typ] != nil {
		return withSubject(firstSentence(all[f.typ].doc), f.typ, subject)
	}
	return withSubject(f.doc, subject, subject)
}

// about returns the comment of a type as the introduction to the blocks with these names.
func (all structs) about(t *testing.T, typ string, names []string) string {
	subject := "Each of these blocks"
	switch {
	case len(names) == 0:
		subject = "The top level of the file"
	case len(names) == 1:
		subject = "The `" + names[0] + "` block"
	}
	text, err := withSubject(all[typ].doc, typ, subject)
	if err != nil {
		t.Errorf("the comment of %s: %v", typ, err)
	}
	return wrap(text)
}

// nested describes the blocks in a type, and the blocks in those. Blocks of the same type share a table.
func (all structs) nested(t *testing.T, name string) string {
	var order []string
	paths := map[string][]string{} // the paths of the blocks, such as "pod.container", by their type
	var visit func(name, prefix string)
	visit = func(name, prefix string) {
		for _, f := range all.fields(name) {
			if f.kind != "block" || !all.documented(f.typ) {
				continue
			}
			if paths[f.typ] == nil {
				order = append(order, f.typ)
			}
			paths[f.typ] = append(paths[f.typ], prefix+f.name)
			visit(f.typ, prefix+f.name+".")
		}
	}
	visit(name, "")

	var text strings.Builder
	for _, typ := range order {
		fmt.Fprintf(&text, "### %s\n\n%s\n%s", codeList(paths[typ]), all.about(t, typ, paths[typ]), all.table(t, typ))
	}
	return text.String()
}

func codeList(names []string) string { return "`" + strings.Join(names, "`, `") + "`" }

// text returns the comment of a type without the type's name.
func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

func firstParagraph(text string) string {
	paragraph, _, _ := strings.Cut(text, "\n\n")
	return oneLine(paragraph)
}

func firstSentence(text string) string {
	if first, _, found := strings.Cut(text, ". "); found {
		return first + "."
	}
	return text
}

func cell(text string) string { return strings.ReplaceAll(text, "|", `\|`) }

// wrap breaks text into lines of at most 120 characters.
func wrap(text string) string {
	var out strings.Builder
	column := 0
	for word := range strings.FieldsSeq(text) {
		if column > 0 && column+1+len(word) > 120 {
			out.WriteString("\n")
			column = 0
		} else if column > 0 {
			out.WriteString(" ")
			column++
		}
		out.WriteString(word)
		column += len(word)
	}
	return out.String() + "\n"
}

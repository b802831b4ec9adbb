package projectfile_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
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
	name, kind string // of the tag: "path", "optional"
	typ        string // name of the type, or its description
	doc        string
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
			all["package"].doc = file.Doc.Text()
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
				all[typ.Name.Name] = &structType{typ.Name.Name, doc, fieldsOf(body)}
			}
		}
	}
}

func fieldsOf(body *ast.StructType) []field {
	var fields []field
	for _, f := range body.Fields.List {
		if f.Tag == nil {
			continue
		}
		tag, _ := strconv.Unquote(f.Tag.Value)
		name, kind, _ := strings.Cut(reflect.StructTag(tag).Get("hcl"), ",")
		fields = append(fields, field{name, kind, typeWords(f.Type), strings.TrimSpace(f.Doc.Text() + f.Comment.Text())})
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
		case "int", "int32", "int64", "uint", "uint32", "uint64", "float64":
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

// table describes the attributes and blocks of a type. Neighbors with the same description share a
// row. What is only accepted for files of HashiCorp Waypoint is left to docs/guides/from-waypoint.md.
func (all structs) table(name string) string {
	type row struct {
		names    []string
		typ, doc string
	}
	var rows []row
	for _, f := range all.fields(name) {
		if strings.HasPrefix(f.doc, "has no effect") || strings.HasPrefix(f.doc, "not supported") {
			continue
		}
		typ, doc := f.typ, f.doc
		if f.kind == "block" {
			typ = "block"
			if doc == "" && all[f.typ] != nil {
				doc = strings.TrimSuffix(firstSentence(all[f.typ].text()), ".")
			}
		}
		if f.kind == "" {
			doc = strings.TrimSuffix("required; "+doc, "; ")
		}
		if last := len(rows) - 1; last >= 0 && rows[last].typ == typ && rows[last].doc == doc {
			rows[last].names = append(rows[last].names, f.name)
		} else {
			rows = append(rows, row{[]string{f.name}, typ, doc})
		}
	}
	text := "| name | type | meaning |\n|---|---|---|\n"
	for _, r := range rows {
		text += fmt.Sprintf("| %s | %s | %s |\n", codeList(r.names), r.typ, cell(r.doc))
	}
	return text + "\n"
}

// nested writes the tables of the blocks in a type, unless a block with the same name and
// attributes has been written. Path names the blocks around it.
func (all structs) nested(text *strings.Builder, name, path string, written map[string]bool) {
	for _, f := range all.fields(name) {
		if f.kind != "block" || !all.documented(f.typ) {
			continue
		}
		if table := all.table(f.typ); !written[f.name+table] {
			written[f.name+table] = true
			fmt.Fprintf(text, "In `%s%s`:\n\n%s", path, f.name, table)
			all.nested(text, f.typ, path+f.name+".", written)
		}
	}
}

func codeList(names []string) string { return "`" + strings.Join(names, "`, `") + "`" }

// text returns the comment of a type without the type's name.
func (s *structType) text() string {
	doc := strings.TrimPrefix(strings.ReplaceAll(s.doc, "\n", " "), s.name+" ")
	return wrap(sentence(strings.TrimSpace(strings.TrimPrefix(doc, "is "))))
}

func firstSentence(text string) string {
	first, _, _ := strings.Cut(strings.ReplaceAll(text, "\n", " "), ". ")
	return first
}

func sentence(text string) string {
	if text == "" {
		return ""
	}
	return strings.ToUpper(text[:1]) + text[1:]
}

func cell(text string) string {
	text = strings.NewReplacer("|", `\|`, "<", `\<`, `\"`, `"`).Replace(text)
	return strings.Join(strings.Fields(text), " ")
}

// wrap breaks text into lines of at most 140 characters.
func wrap(text string) string {
	var out strings.Builder
	column := 0
	for word := range strings.FieldsSeq(text) {
		if column > 0 && column+1+len(word) > 140 {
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

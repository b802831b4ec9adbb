package compose

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
)

const (
	// mark is before and after the number of a reference, in texts that the library merges. Values cannot have it.
	mark = "\x00"
	// maxExpanded limits the bytes of all values that references stand for.
	maxExpanded = 16 << 20
	maxNesting  = 32
	setRemedy   = `set it in .env or the shell, with -var, or with "waypoint project apply -var"`
)

var (
	secretName   = regexp.MustCompile(`(?i)pass|secret|token|credential|salt|(^|_)(pw|pwd|auth|dsn)(_|$)|key(_base)?$`)
	withPassword = regexp.MustCompile(`://[^/@]*:[^/@]+@`)
	notWord      = regexp.MustCompile(`^\d|\W`)
	// referenceStart matches "$$", "$NAME", and "${NAME" with its operator.
	referenceStart = regexp.MustCompile(`\$(?:\$|([A-Za-z_]\w*)|\{([A-Za-z_]\w*)(:?[-+?])?)`)
)

// variable is one that Compose files may refer to.
type variable struct {
	name, value string
	set         bool
	file        string // that has the value; "": none
	id          string // in the project file, once that uses it
	required    bool   // it is used there without a default
	sensitive   bool   // a secret of the files has its value
}

func (v *variable) secret() bool {
	return v.sensitive || v.name != "PWD" && secretName.MatchString(v.name) || withPassword.MatchString(v.value)
}

// reference is "${NAME}", "${NAME:-other}" or "${NAME:+other}".
type reference struct {
	*variable
	operator string // "", "-" or "+"
	other    string // may have references too
}

// variables keeps the values of variables out of the texts of a project. They get references instead, which become
// expressions of the project file.
type variables struct {
	byName       map[string]*variable
	included     map[[2]string]*variable // of included files, by name and value
	declared     map[string]*variable    // by id
	all          []reference
	used         map[string]bool // names that were looked up
	blank        map[string]bool // those without a value and a default
	placeholders []string
	expanded     int
	last         struct{ raw, marked string } // the latest text that was substituted
}

func newVariables() *variables {
	return &variables{
		byName: map[string]*variable{}, included: map[[2]string]*variable{}, declared: map[string]*variable{},
		used: map[string]bool{}, blank: map[string]bool{},
	}
}

func (v *variables) define(name, value, file string) {
	v.byName[name] = &variable{name: name, value: value, set: true, file: file}
}

// include is define for the variables of an included file.
func (v *variables) include(name, value, file string) {
	if key := [2]string{name, value}; v.included[key] == nil {
		v.included[key] = &variable{name: name, value: value, set: true, file: file}
	}
}

func (v *variables) lookup(name string) (string, bool) {
	v.used[name] = true
	if found := v.byName[name]; found != nil {
		return found.value, found.set
	}
	return "", false
}

func (v *variables) get(name string) string {
	value, _ := v.lookup(name)
	return value
}

func (v *variables) refer(r reference) string {
	v.all = append(v.all, r)
	return mark + strconv.Itoa(len(v.all)-1) + mark
}

// references returns the environment for the library, which copies values from it for "environment: [NAME]".
func (v *variables) references() types.Mapping {
	all := types.Mapping{}
	for name, found := range v.byName {
		all[name] = v.refer(reference{variable: found})
	}
	return all
}

// split returns the references in a text, and what is before, between and after them.
func (v *variables) split(text string) (literals []string, references []reference) {
	for i, part := range strings.Split(text, mark) {
		if i%2 == 0 {
			literals = append(literals, part)
		} else if n, err := strconv.Atoi(part); err == nil && n >= 0 && n < len(v.all) {
			references = append(references, v.all[n])
		} else {
			return []string{text}, nil
		}
	}
	if len(literals) == len(references) {
		return []string{text}, nil
	}
	return literals, references
}

// value returns a text with the values of its references.
func (v *variables) value(text string) string {
	literals, references := v.split(text)
	var b strings.Builder
	for i, r := range references {
		b.WriteString(literals[i])
		if r.operator == "-" && r.value == "" || r.operator == "+" && r.value != "" {
			b.WriteString(v.value(r.other))
		} else {
			b.WriteString(r.value)
		}
	}
	return b.String() + literals[len(references)]
}

// substitute is the library's function for interpolation. It also prepares the text with references, for keepText.
func (v *variables) substitute(raw string, mapping template.Mapping) (string, error) {
	if strings.Contains(raw, mark) {
		return "", errors.New("the value has a NUL byte")
	}
	if strings.Count(raw, "${")-strings.Count(raw, "}") > maxNesting {
		return "", errors.New("the value has too many open references")
	}
	v.last.raw, v.last.marked = raw, v.marked(raw, mapping, true, 0)
	value, err := template.Substitute(raw, func(name string) (string, bool) {
		text, ok := mapping(name)
		text = v.value(text)
		if v.expanded += len(text); v.expanded > maxExpanded {
			return "", true
		}
		return text, ok
	})
	if v.expanded > maxExpanded {
		return "", fmt.Errorf("the values are larger than %d MiB: use fewer references", maxExpanded>>20)
	}
	return value, err
}

// marked returns a template with references. Counts says that the result is not an unused default.
func (v *variables) marked(raw string, mapping template.Mapping, counts bool, depth int) string {
	var b strings.Builder
	for {
		at := referenceStart.FindStringSubmatchIndex(raw)
		if at == nil || depth > maxNesting {
			return b.String() + raw
		}
		group := func(n int) string { return raw[max(at[2*n], 0):max(at[2*n+1], 0)] }
		b.WriteString(raw[:at[0]])
		name, operator, other, rest := group(1)+group(2), group(3), "", raw[at[1]:]
		if group(2) != "" {
			other, rest = cutBrace(rest)
		}
		if raw = rest; name == "" {
			b.WriteString("$")
			continue
		}
		r := reference{variable: v.find(name, mapping), operator: strings.Trim(operator, ":?")}
		present := r.set && (r.value != "" || !strings.HasPrefix(operator, ":"))
		if r.operator != "" {
			r.other = v.marked(other, mapping, counts && present == (r.operator == "+"), depth+1)
		} else if counts && !present {
			v.blank[name] = true
		}
		switch {
		case name == EnvName:
			b.WriteString(r.value)
		case present && r.value == "" && r.operator == "+": // project files cannot tell empty from unset
			b.WriteString(r.other)
		case present && r.value == "":
			b.WriteString(v.refer(reference{variable: r.variable}))
		default:
			b.WriteString(v.refer(r))
		}
	}
}

// cutBrace splits a text at the brace that closes an open one.
func cutBrace(text string) (inside, rest string) {
	open := 1
	for i, r := range text {
		if r == '{' {
			open++
		} else if r == '}' {
			if open--; open == 0 {
				return text[:i], text[i+1:]
			}
		}
	}
	return text, ""
}

// find returns the variable that a name means in the file that the library is reading.
func (v *variables) find(name string, mapping template.Mapping) *variable {
	v.used[name] = true
	text, ok := mapping(name)
	if known := v.byName[name]; known != nil && known.set == ok && known.value == v.value(text) {
		return known
	}
	if ok {
		v.include(name, v.value(text), "")
		return v.included[[2]string{name, v.value(text)}]
	}
	v.byName[name] = &variable{name: name}
	return v.byName[name]
}

// keepText returns the text that was just substituted, with references in place of values.
func (v *variables) keepText(value string) (any, error) {
	return v.keep(value, v.value(v.last.marked) == value)
}

// keepCommand is keepText for a command in one string. Values may change how that is split.
func (v *variables) keepCommand(value string) (any, error) {
	var want, got types.ShellCommand
	err := errors.Join(want.DecodeMapstructure(value), got.DecodeMapstructure(v.last.marked))
	return v.keep(value, err == nil && slices.EqualFunc(got, want, func(marked, word string) bool { return v.value(marked) == word }))
}

// keep returns the text with references if it means the same, and otherwise the value, unless that has a secret.
func (v *variables) keep(value string, same bool) (any, error) {
	if same {
		return v.last.marked, nil
	}
	if v.hide(value) != value {
		return value, errors.New("it has a secret with spaces, quotes or braces: write commands as lists, and put the variable into an item by itself")
	}
	return value, nil
}

// hide returns a text without secrets and references.
func (v *variables) hide(text string) string {
	text = v.value(text)
	for _, found := range slices.AppendSeq(slices.Collect(maps.Values(v.byName)), maps.Values(v.included)) {
		if len(found.value) >= 4 && found.secret() && v.used[found.name] {
			text = strings.ReplaceAll(text, found.value, "***")
		}
	}
	return text
}

// expression returns a text with references as an expression of the project file.
func (v *variables) expression(text string) string {
	literals, references := v.split(text)
	if len(references) == 1 && literals[0]+literals[1] == "" {
		return v.expressionOf(references[0])
	}
	b := `"`
	for i, r := range references {
		b += escape(literals[i], true) + "${" + v.expressionOf(r) + "}"
	}
	return b + escape(literals[len(references)], false) + `"`
}

// named is expression for the value of a variable of a service or a build. For one without a value, the library
// has copied that of an included file.
func (v *variables) named(name, text string) string {
	if found := v.included[[2]string{name, text}]; found != nil && found.file != "" {
		return v.expressionOf(reference{variable: found})
	}
	return v.expression(text)
}

func (v *variables) expressionOf(r reference) string {
	name := "path.project"
	if r.name != "PWD" {
		v.used[r.name] = true
		for n := 1; r.id == ""; n++ {
			id := notWord.ReplaceAllString(r.name, "_") + strings.TrimSuffix("_"+strconv.Itoa(n), "_1")
			if v.declared[id] == nil {
				r.id, v.declared[id] = id, r.variable
			}
		}
		name = "var." + r.id
	}
	switch r.operator {
	case "-":
		return fmt.Sprintf(`%s != "" ? %s : %s`, name, name, v.expression(r.other))
	case "+":
		return fmt.Sprintf(`%s == "" ? "" : %s`, name, v.expression(r.other))
	}
	r.required = r.set
	return name
}

// declare writes the variables that expressions have used, and returns their values.
func (v *variables) declare(w *writer, r *input) map[string]string {
	values := map[string]string{}
	for _, id := range slices.Sorted(maps.Keys(v.declared)) {
		found := v.declared[id]
		values[id] = found.value
		w.at = r.files.search("${"+found.name, "$"+found.name)
		w.block("variable "+quote(id), func() {
			w.set("env", list([]string{found.name}, quote))
			w.set("env_file", quote(r.relative(cmp.Or(found.file, filepath.Join(r.dir, dotEnv)))))
			if !found.required {
				w.set("default", `""`)
			}
			w.flag("sensitive", found.secret())
		})
	}
	return values
}

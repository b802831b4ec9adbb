package projectfile

import (
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"

	"waypoint/internal/amount"
	"waypoint/internal/hclfile"
)

// Source is the Git repository from which runners build the project, as the runner block of the file describes it.
// A field is empty if its attribute depends on a variable that has no value.
type Source struct {
	URL        string
	Ref        string        // a branch or a tag; empty for the default branch
	Path       string        // the project's directory in the repository
	Username   string        // the user name for HTTPS
	Password   string        // the password or token for HTTPS
	Key        string        // the private key for SSH, in PEM
	Passphrase string        // the passphrase of Key
	Submodules bool          // whether submodules are fetched too
	OnlyPath   bool          // whether commits that change nothing in Path are ignored
	Poll       time.Duration // the time between two looks for new commits; 0 for never
}

// defaultPoll is the interval of a poll block that sets none.
const defaultPoll = 30 * time.Second

// runnerBlock names the Git repository from which runners take the project when no command uploads it. The block takes
// effect once `waypoint project apply` has sent it to the cluster. See
// [deploying from Git](../guides/ci.md#follow-a-repository).
type runnerBlock struct {
	// Enabled can be set to false to ignore the whole block. The default is true.
	Enabled boolExpr `hcl:"enabled,optional"`
	// Profile has no effect: select runners with -runner-label.
	Profile textExpr `hcl:"profile,optional"`

	Source *dataSourceBlock `hcl:"data_source,block"`
	Poll   *pollBlock       `hcl:"poll,block"`
}

// dataSourceBlock describes the repository of the project. The label of the block must be `"git"`.
type dataSourceBlock struct {
	Kind  string    `hcl:"kind,label"`
	Range hcl.Range `hcl:"kind,label_range"`
	// URL is the address of the repository: `https://HOST/PATH`, `git@HOST:PATH` or `ssh://USER@HOST/PATH`.
	URL textExpr `hcl:"url"`
	// Ref is the branch or tag to check out. The default is the repository's default branch.
	Ref textExpr `hcl:"ref,optional"`
	// Path is the directory of the project in the repository. The default is the root of the repository.
	Path textExpr `hcl:"path,optional"`
	// Username is the user name for an HTTPS URL. It is empty by default.
	Username textExpr `hcl:"username,optional"`
	// Password is the password or token for an HTTPS URL. Take it from a variable, so that it is not in the file.
	// It is empty by default.
	Password textExpr  `hcl:"password,optional"`
	SSH      *sshBlock `hcl:"ssh,block"`
	// Submodules fetches the submodules too, if it is true or a number above 0. The default is false.
	Submodules anyExpr `hcl:"recurse_submodules,optional"`
	// OnlyPath keeps commits that change nothing in `path` from being deployed. The default is false.
	OnlyPath boolExpr `hcl:"ignore_changes_outside_path,optional"`
}

// sshBlock has the key for a repository with an SSH URL.
type sshBlock struct {
	// Key is the text of the private key. Take it from a variable, so that it is not in the file.
	Key textExpr `hcl:"private_key_pem"`
	// Passphrase is the passphrase of the private key. By default, the key must have none.
	Passphrase textExpr `hcl:"password,optional"`
}

// pollBlock lets the cluster look for new commits and deploy them.
type pollBlock struct {
	// Enabled turns polling on. The default is false.
	Enabled boolExpr `hcl:"enabled,optional"`
	// Interval is the duration between two looks at the repository, at least `"5s"`. The default is `"30s"`.
	Interval textExpr `hcl:"interval,optional"`
}

// LoadSource returns the repository that the project file at path names, or nil if it names none. It evaluates only
// the variables and the runner block. Errors are like those of LoadProject.
func LoadSource(path string, options Options) (*Source, error) {
	if IsCompose(path) {
		return nil, nil
	}
	l, src, err := newLoader(path, options)
	if err != nil {
		return nil, err
	}
	// Variables without a value must not fail the evaluation. loader.source makes them unknown.
	l.options.Placeholders = true
	var source *Source
	err = l.evaluate(src, func(root *rootBlock) (diags hcl.Diagnostics) {
		if len(root.Runner) > 0 {
			source, diags = l.source(root)
		}
		return diags
	})
	if err != nil {
		return nil, err
	}
	return source, l.project.Close()
}

func (l *loader) source(root *rootBlock) (*Source, hcl.Diagnostics) {
	if len(root.Runner) > 1 {
		return nil, hcl.Diagnostics{hclfile.Invalid(root.Runner[1].Body.MissingItemRange(), "Duplicate runner",
			"This file already has a runner block.")}
	}
	scope := l.evaluator.Root(l.options.Workspace)
	name, diags := root.name(scope)
	values, d := l.variables(root)
	diags = append(diags, d...)
	if diags.HasErrors() {
		return nil, diags
	}
	for _, missing := range slices.Concat(l.project.Missing, l.project.Deferred) {
		values[missing] = cty.DynamicVal
	}
	attrs := &attributeReader{scope: l.projectScope(scope, name, values)}
	var block runnerBlock
	if diags := gohcl.DecodeBody(root.Runner[0].Body, attrs.scope, &block); diags.HasErrors() {
		return nil, diags
	}
	if block.Source == nil || !attrs.bool(block.Enabled, true) {
		return nil, attrs.diags
	}
	if block.Source.Kind != "git" {
		return nil, hcl.Diagnostics{hclfile.Invalid(block.Source.Range, "Unknown data source",
			`The only kind of data_source is "git".`)}
	}
	s := block.Source.read(attrs)
	s.Poll = block.Poll.read(attrs)
	return s, attrs.diags
}

func (b *dataSourceBlock) read(attrs *attributeReader) *Source {
	s := &Source{
		URL:      attrs.text(b.URL),
		Ref:      attrs.text(b.Ref),
		Path:     attrs.text(b.Path),
		Username: attrs.text(b.Username),
		Password: attrs.text(b.Password),
		OnlyPath: attrs.bool(b.OnlyPath, false),
	}
	if s.URL == "" {
		attrs.fail(b.Range, "Missing required argument",
			`The argument "url" is required, and its variables need values.`)
	}
	if b.SSH != nil {
		s.Key = attrs.text(b.SSH.Key)
		s.Passphrase = attrs.text(b.SSH.Passphrase)
	}
	if depth, err := strconv.Atoi(attrs.text(b.Submodules)); err == nil {
		s.Submodules = depth > 0
	} else {
		s.Submodules = attrs.bool(b.Submodules, false)
	}
	return s
}

func (b *pollBlock) read(attrs *attributeReader) time.Duration {
	if b == nil || !attrs.bool(b.Enabled, false) {
		return 0
	}
	text := attrs.text(b.Interval)
	if text == "" {
		return defaultPoll
	}
	interval, err := amount.ParseDuration(text)
	if err != nil || interval <= 0 {
		attrs.fail(b.Interval.Range(), "Invalid interval",
			"The interval "+strconv.Quote(text)+` must be a duration, such as "60s".`)
	}
	return interval
}

// attributeReader evaluates attributes in one scope, and collects their errors.
type attributeReader struct {
	scope *hcl.EvalContext
	diags hcl.Diagnostics
}

func (attrs *attributeReader) fail(at hcl.Range, summary, detail string) {
	attrs.diags = append(attrs.diags, hclfile.Invalid(at, summary, detail))
}

// text returns the text of an attribute, or "" if the attribute is not set or its value is unknown.
func (attrs *attributeReader) text(expr hcl.Expression) string {
	value, diags := expr.Value(attrs.scope)
	attrs.diags = append(attrs.diags, diags...)
	if diags.HasErrors() || !value.IsKnown() || value.IsNull() {
		return ""
	}
	text, err := convert.Convert(value, cty.String)
	if err != nil {
		attrs.fail(expr.Range(), "Invalid value", "This must be a string.")
		return ""
	}
	return text.AsString()
}

func (attrs *attributeReader) bool(expr hcl.Expression, fallback bool) bool {
	value, diags := boolValue(expr, attrs.scope, fallback)
	attrs.diags = append(attrs.diags, diags...)
	return value
}

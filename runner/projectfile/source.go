package projectfile

import (
	"errors"
	"strconv"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"

	"waypoint/internal/amount"
	"waypoint/internal/hclfile"
	"waypoint/runner/projectfile/eval"
)

// Source is the Git repository from which runners build the project, as the runner block of the file
// says. Attributes whose variables have no value here are empty.
type Source struct {
	URL        string
	Ref        string // branch or tag; empty: the default branch
	Path       string // of the project's folder in the repository
	Username   string // for HTTPS
	Password   string // for HTTPS
	Key        string // for SSH, PEM
	Passphrase string // of Key
	Submodules bool
	OnlyPath   bool          // ignore commits that change nothing in Path
	Poll       time.Duration // how often to look for new commits; 0: never
}

// defaultPoll is the interval if the file has none.
const defaultPoll = 30 * time.Second

type (
	// runnerBlock says from where runners take the project when nobody sends it. It has an effect once
	// `waypoint project apply` has sent it to the cluster; see [remote.md](../guides/remote.md#deploying-from-git).
	runnerBlock struct {
		Enabled boolExpr         `hcl:"enabled,optional"` // false: the block has no effect
		Profile textExpr         `hcl:"profile,optional"` // has no effect: select runners with -runner-label
		Source  *dataSourceBlock `hcl:"data_source,block"`
		Poll    *pollBlock       `hcl:"poll,block"`
	}
	// dataSourceBlock is the repository of the project. Its label is "git".
	dataSourceBlock struct {
		Kind       string    `hcl:"kind,label"`
		Range      hcl.Range `hcl:"kind,label_range"`
		URL        textExpr  `hcl:"url"`               // https://HOST/PATH, git@HOST:PATH or ssh://USER@HOST/PATH
		Ref        textExpr  `hcl:"ref,optional"`      // branch or tag; default: the repository's default branch
		Path       textExpr  `hcl:"path,optional"`     // directory of the project in the repository; default: its root
		Username   textExpr  `hcl:"username,optional"` // for HTTPS
		Password   textExpr  `hcl:"password,optional"` // password or token for HTTPS; use a variable
		SSH        *sshBlock `hcl:"ssh,block"`
		Submodules anyExpr   `hcl:"recurse_submodules,optional"`          // true, or a number above 0: get the submodules too
		OnlyPath   boolExpr  `hcl:"ignore_changes_outside_path,optional"` // do not deploy commits that change nothing in path
	}
	// sshBlock is the key for a repository with an SSH URL.
	sshBlock struct {
		Key        textExpr `hcl:"private_key_pem"`   // the private key; use a variable
		Passphrase textExpr `hcl:"password,optional"` // passphrase of the key
	}
	// pollBlock lets the cluster look for new commits and deploy them.
	pollBlock struct {
		Enabled  boolExpr `hcl:"enabled,optional"`  // default: false
		Interval textExpr `hcl:"interval,optional"` // time between two looks, at least "5s"; default: "30s"
	}
)

// LoadSource returns the repository that the project file at path names, nil if it names none. It
// evaluates only the runner block. Errors are like those of LoadProject.
func LoadSource(path string, options Options) (*Source, error) {
	if IsCompose(path) {
		return nil, nil
	}
	l, src, err := newLoader(path, options)
	if err != nil {
		return nil, err
	}
	l.options.Placeholders = true // they are replaced
	var source *Source
	diags := l.evaluator.Run(func() (diags hcl.Diagnostics) {
		root, diags := parse(l.evaluator, src, l.path, l.translation)
		if diags.HasErrors() || len(root.Runner) == 0 {
			return diags
		}
		source, diags = l.source(root)
		return diags
	})
	if diags.HasErrors() {
		return nil, errors.Join(diagnosticsError(diags, l.dir), l.project.Close())
	}
	return source, l.project.Close()
}

func (l *loader) source(root *rootBlock) (*Source, hcl.Diagnostics) {
	if len(root.Runner) > 1 {
		return nil, hcl.Diagnostics{hclfile.Invalid(root.Runner[1].Body.MissingItemRange(), "Duplicate runner", "This file already has a runner block.")}
	}
	scope := l.evaluator.Root(l.options.Workspace)
	name, diags := root.name(scope)
	values, d := l.variables(root.Variables)
	if diags = append(diags, d...); diags.HasErrors() {
		return nil, diags
	}
	for _, missing := range l.project.Missing {
		values[missing] = cty.DynamicVal
	}
	t := &texts{scope: l.evaluator.Scope(scope, map[string]cty.Value{"var": cty.ObjectVal(values), "project": eval.Strings("name", name)})}
	var block runnerBlock
	if diags := gohcl.DecodeBody(root.Runner[0].Body, t.scope, &block); diags.HasErrors() {
		return nil, diags
	}
	if block.Source == nil || !t.bool(block.Enabled, true) {
		return nil, t.diags
	}
	if block.Source.Kind != "git" {
		return nil, hcl.Diagnostics{hclfile.Invalid(block.Source.Range, "Unknown data source", `The only kind of data_source is "git".`)}
	}
	s := block.Source.read(t)
	s.Poll = block.Poll.read(t)
	return s, t.diags
}

func (b *dataSourceBlock) read(t *texts) *Source {
	s := &Source{
		URL: t.text(b.URL), Ref: t.text(b.Ref), Path: t.text(b.Path), Username: t.text(b.Username), Password: t.text(b.Password),
		OnlyPath: t.bool(b.OnlyPath, false),
	}
	if s.URL == "" {
		t.fail(b.Range, "Missing required argument", `The argument "url" is required, and its variables need values.`)
	}
	if b.SSH != nil {
		s.Key, s.Passphrase = t.text(b.SSH.Key), t.text(b.SSH.Passphrase)
	}
	if depth, err := strconv.Atoi(t.text(b.Submodules)); err == nil {
		s.Submodules = depth > 0
	} else {
		s.Submodules = t.bool(b.Submodules, false)
	}
	return s
}

func (b *pollBlock) read(t *texts) time.Duration {
	if b == nil || !t.bool(b.Enabled, false) {
		return 0
	}
	text := t.text(b.Interval)
	if text == "" {
		return defaultPoll
	}
	interval, err := amount.ParseDuration(text)
	if err != nil || interval <= 0 {
		t.fail(b.Interval.Range(), "Invalid interval", "The interval "+strconv.Quote(text)+` must be a duration, such as "60s".`)
	}
	return interval
}

// texts evaluates attributes and collects the errors.
type texts struct {
	scope *hcl.EvalContext
	diags hcl.Diagnostics
}

func (t *texts) fail(at hcl.Range, summary, detail string) {
	t.diags = append(t.diags, hclfile.Invalid(at, summary, detail))
}

// text returns the text of an attribute, "" if it is not set or not known.
func (t *texts) text(expr hcl.Expression) string {
	value, diags := expr.Value(t.scope)
	t.diags = append(t.diags, diags...)
	if diags.HasErrors() || !value.IsKnown() || value.IsNull() {
		return ""
	}
	text, err := convert.Convert(value, cty.String)
	if err != nil {
		t.fail(expr.Range(), "Invalid value", "This must be a string.")
		return ""
	}
	return text.AsString()
}

func (t *texts) bool(expr hcl.Expression, otherwise bool) bool {
	value, diags := boolValue(expr, t.scope, otherwise)
	t.diags = append(t.diags, diags...)
	return value
}

package pack

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"waypoint/errs"
	"waypoint/internal/ignore"
	"waypoint/internal/textfile"
)

const (
	defaultBuilder = "heroku/builder:24"
	descriptorFile = "project.toml"
	maxText        = 4 << 20 // bytes of a TOML or JSON file
)

// recipe has the settings of a build, merged from the "use" block (Body) and project.toml.
type recipe struct {
	Body
	// sources say where the buildpacks come from. If there are none, the builder detects which of its own apply.
	sources []source
	env     map[string]string
	files   selection
}

// source says where a buildpack comes from, as in project.toml. A buildpack that the "use" block names has only a URI.
type source struct {
	ID, Version, URI string
	Script           struct{ API, Shell, Inline string }
	ExecEnv          execEnvs `toml:"exec-env"`
}

type variable struct {
	Name, Value string
	ExecEnv     execEnvs `toml:"exec-env"`
}

// execEnvs are the execution environments to which schema 0.3 of project.toml limits a buildpack or a variable.
// An empty list means all environments.
type execEnvs []string

// apply reports whether the list includes the environment of builds. In every workspace, that environment is the
// lifecycle's default, "production".
func (e execEnvs) apply() bool {
	return len(e) == 0 || slices.Contains(e, "production") || slices.Contains(e, "*")
}

// descriptor is the part of project.toml that concerns builds.
type descriptor struct {
	Builder          string
	Include, Exclude []string
	Group            []source
	Pre, Post        struct{ Group []source }
	Build            struct{ Env []variable }
	Env              struct{ Build []variable } // Early editions of schema 0.2 had the variables here.
}

func newRecipe(body *Body, dir string) (*recipe, error) {
	path := filepath.Join(dir, descriptorFile)
	text, err := textfile.ReadRegular(path, maxText)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, errs.New(errs.Invalid, "%w", err)
	}
	d, err := parseDescriptor(string(text))
	if err != nil {
		return nil, errs.New(errs.Invalid, "%s: %w", path, err)
	}
	r := &recipe{Body: *body, env: map[string]string{}, sources: d.sources()}
	r.Builder = cmp.Or(body.Builder, d.Builder, defaultBuilder)
	if len(body.Buildpacks) > 0 {
		r.sources = nil
		for _, uri := range body.Buildpacks {
			r.sources = append(r.sources, source{URI: uri})
		}
	}
	for _, v := range slices.Concat(d.Env.Build, d.Build.Env) {
		if v.ExecEnv.apply() {
			r.env[v.Name] = v.Value
		}
	}
	maps.Copy(r.env, body.StaticEnvironment)
	if err := checkNames(r.env); err != nil {
		return nil, err
	}
	r.files = selection{exclude: patterns(slices.Concat(d.Exclude, body.Ignore)), include: patterns(d.Include)}
	return r, nil
}

func patterns(lines []string) ignore.Rules { return ignore.ParseGit(strings.Join(lines, "\n"), false) }

// parseDescriptor reads project.toml. Tables of other tools are ignored.
func parseDescriptor(text string) (*descriptor, error) {
	var file struct {
		Project struct {
			Schema string `toml:"schema-version"`
		} `toml:"_"`
		IO    struct{ Buildpacks descriptor }
		Build struct { // the table of schema 0.1
			Builder          string
			Include, Exclude []string
			Buildpacks       []source
			Pre, Post        struct{ Group []source }
			Env              []variable
		}
	}
	found, err := toml.Decode(text, &file)
	if err != nil {
		return nil, err
	}
	d := &file.IO.Buildpacks
	schema := file.Project.Schema
	switch {
	case schema == "0.2", schema == "0.3":
	case schema != "" && schema != "0.1":
		return nil, fmt.Errorf("schema-version %q is not supported: use 0.2 or 0.3", schema)
	case found.IsDefined("io", "buildpacks"):
		return nil, errors.New(`io.buildpacks needs schema-version = "0.2" or "0.3" in the table [_]`)
	default:
		old := &file.Build
		d = &descriptor{
			Builder: old.Builder,
			Include: old.Include,
			Exclude: old.Exclude,
			Group:   old.Buildpacks,
			Pre:     old.Pre,
			Post:    old.Post,
		}
		d.Build.Env = old.Env
	}
	for _, key := range found.Undecoded() {
		if strings.HasPrefix(key.String(), "io.buildpacks.") && key[len(key)-1] != "schema-version" {
			return nil, fmt.Errorf("unknown key %s: correct or remove it", key)
		}
	}
	if len(d.Include) > 0 && len(d.Exclude) > 0 {
		return nil, errors.New("it has both include and exclude: remove one")
	}
	return d, nil
}

// sources returns the buildpacks in their order.
func (d *descriptor) sources() []source {
	applying := func(all []source) []source {
		return slices.DeleteFunc(slices.Clone(all), func(s source) bool { return !s.ExecEnv.apply() })
	}
	pre := applying(d.Pre.Group)
	group := applying(d.Group)
	post := applying(d.Post.Group)
	if len(group) == 0 && len(pre)+len(post) > 0 {
		group = []source{{URI: fromBuilder}}
	}
	return slices.Concat(pre, group, post)
}

package starter

import (
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
)

// projectFile is what the template of a project with servers reads.
type projectFile struct {
	Name    string
	Servers []*server

	HasVolumes bool
	Secret     string
	URLs       map[string]string // the apps, by the names of the variables with their URLs
	Inputs     []input
	Databases  []database
	Env        map[string]string // for all apps
}

// projectOf proposes a project for servers that are planned.
func projectOf(name string, servers ...*server) (*Project, error) {
	file := &projectFile{Name: name, Servers: servers, URLs: map[string]string{}}
	project := &Project{}
	var abouts []string
	for _, v := range servers {
		file.add(v)
		project.Files = append(project.Files, v.files...)
		abouts = append(abouts, "App "+v.Name+" is "+strings.TrimPrefix(v.about, "with "))
		for _, warning := range v.warnings {
			if len(servers) > 1 {
				warning = v.Name + ": " + warning
			}
			project.Warnings = append(project.Warnings, warning)
		}
	}

	project.About = "with the apps of this monorepo. " + strings.Join(abouts, " ")
	if only := servers[0]; len(servers) == 1 {
		project.About = only.about
		file.Env, only.Env = only.Env, nil
	}
	text, err := render("server.hcl", file)
	project.Text = string(hclwrite.Format([]byte(text)))
	return project, err
}

// add declares what a server needs, unless another one has done so.
func (f *projectFile) add(v *server) {
	f.HasVolumes = f.HasVolumes || len(v.Volumes) > 0
	if v.Secret != "" {
		f.Secret = v.Secret
	}

	if slices.Contains(slices.Collect(maps.Values(v.Env)), ownURL) {
		variable := "url"
		if len(f.Servers) > 1 {
			variable = "url_of_" + strings.ReplaceAll(v.Name, "-", "_")
		}
		f.URLs[variable] = v.Name
		for _, expressions := range []map[string]string{v.Env, v.BuildSecrets} {
			for name, expression := range expressions {
				if expression == ownURL {
					expressions[name] = "var." + variable
				}
			}
		}
	}

	for _, in := range v.Inputs {
		if !slices.ContainsFunc(f.Inputs, func(other input) bool { return other.Name == in.Name }) {
			f.Inputs = append(f.Inputs, in)
		}
	}
	for _, d := range v.Databases {
		if !slices.ContainsFunc(f.Databases, func(other database) bool { return other.Name == d.Name }) {
			f.Databases = append(f.Databases, d)
		}
	}
}

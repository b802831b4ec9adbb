package confine

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/internal/logins"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// Values decides which values of the project file the apps of a fork or a preview get.
type Values struct {
	Known *runnerpb.Registration
	// Stored and Given are as in projectfile.Options.
	Stored, Given map[string]string
	Output        io.Writer
}

// Withheld returns projectfile.Options.Withheld for a job.
func Withheld(known *runnerpb.Registration) projectfile.Withheld {
	if known.GetPreview() != nil && known.GetIsolation() == nil {
		return projectfile.Withheld{} // The preview's data may have been made with the defaults.
	}
	settings := known.GetPreview().GetSettings()
	showsData := settings.GetFrom() != "" && settings.GetPublic()
	return projectfile.Withheld{Names: known.GetWithheldVariables(), AllSecret: showsData}
}

// Apply takes the logins to outside databases out of the project, and names what the workspace shares and lacks. It
// returns an error if a value of the file would stand in for a secret. So does the decoding of a platform's body.
func (v Values) Apply(project *projectfile.Project) error {
	v.describe(project.Workspace)
	var mistakes []error
	for _, app := range project.Apps {
		mistakes = append(mistakes, v.applyTo(app, project.Workspace))
	}
	return errors.Join(mistakes...)
}

func (v Values) isPreview() bool { return v.Known.GetPreview() != nil }

// command returns the command that gives the workspace a value.
func (v Values) command(workspace string) string {
	if v.isPreview() {
		return `"waypoint config set -only-previews NAME=..."`
	}
	return `"waypoint config set -workspace=` + workspace + ` NAME=..."`
}

func (v Values) describe(workspace string) {
	from := v.Known.GetFork().GetFrom()
	if names := v.Known.GetIsolation().GetSharedConfig(); len(names) > 0 {
		fmt.Fprintf(v.Output, "configuration that %s shares with all workspaces: %s\n", workspace, strings.Join(names, ", "))
	}
	if names := slices.Sorted(maps.Keys(v.Stored)); len(names) > 0 {
		fmt.Fprintf(v.Output, "stored variables that %s gets: %s\n", workspace, strings.Join(names, ", "))
	}
	if names := v.Known.GetFork().GetWithheld(); len(names) > 0 {
		fmt.Fprintf(v.Output, "Warning: %s does not get what %s has for outside databases: %s. Set its own with %s.\n",
			workspace, from, strings.Join(names, ", "), v.command(workspace))
	}
	lacking := slices.DeleteFunc(slices.Clone(v.Known.GetIsolation().GetSourceVariables()), func(name string) bool {
		_, isGiven := v.Given[name]
		return isGiven
	})
	if len(lacking) > 0 {
		fmt.Fprintf(v.Output, "Warning: workspace %q was deployed with values for %s, which this job was not given.\n",
			from, strings.Join(lacking, ", "))
	}
}

func (v Values) applyTo(app *projectfile.App, workspace string) error {
	warn := warnOnce(v.Output, "fork", app)
	if v.isPreview() {
		warn = warnOnce(v.Output, "preview", app)
	}
	withhold := func(env map[string]string) []string {
		names := v.outside(env)
		for _, name := range names {
			delete(env, name)
		}
		if len(names) > 0 {
			warn("does not get what the project file has for outside databases: " + strings.Join(names, ", ") +
				". Set its own with " + v.command(workspace))
		}
		return names
	}
	config := maps.Clone(app.Env)
	for _, file := range app.Files {
		config[file.Name] = file.Content
	}
	maps.DeleteFunc(config, func(name, _ string) bool { return app.Own[name] })
	for _, name := range withhold(config) {
		delete(app.Env, name)
		app.Files = slices.DeleteFunc(app.Files, func(file projectfile.File) bool { return file.Name == name })
	}
	if app.Deploy != nil && app.Deploy.Use != nil && !app.Deploy.IsOwn {
		app.Deploy.Use.Restrict(func(target any) (err error) {
			body, ok := target.(plugin.EnvironmentSetter)
			if !ok {
				return nil
			}
			for _, env := range body.Environments() {
				withhold(env)
				err = errors.Join(err, v.checkFallbacks(env, app.Name), v.checkFallbacks(env, ""))
			}
			return err
		})
	}
	return v.checkFallbacks(config, app.Name) // Only the configuration of an app overrides its config block.
}

// outside is logins.Outside, without the databases that somebody has chosen for previews.
func (v Values) outside(env map[string]string) []string {
	others := maps.Clone(env)
	maps.DeleteFunc(others, v.isChosen)
	return logins.Outside(others)
}

// isChosen reports whether a variable of an app has its outside hosts from values for previews. The values that a fork
// is given do not count, because they are usually those of its source.
func (v Values) isChosen(name, value string) bool {
	if !v.isPreview() {
		return false
	}
	chosen := slices.AppendSeq(slices.Collect(maps.Values(v.Stored)), maps.Values(v.Given))
	hosts := logins.Hosts(name, value)
	for _, host := range hosts {
		provides := func(text string) bool { return strings.Contains(text, host) && strings.Contains(value, text) }
		if !slices.ContainsFunc(chosen, provides) {
			return false
		}
	}
	return len(hosts) > 0
}

// checkFallbacks refuses a secret of the project file that other workspaces override with configuration which a preview
// does not get. That configuration is of the named app, or of all apps if the name is empty.
func (v Values) checkFallbacks(env map[string]string, app string) error {
	for _, entry := range v.Known.GetIsolation().GetWithheldConfig() {
		name, applies := strings.CutPrefix(entry, app+"/")
		_, isSet := env[name]
		if !applies || !isSet || !logins.IsSecret(name, "") {
			continue
		}
		flags := "-only-previews"
		if app != "" {
			flags += " -app=" + app
		}
		return errs.New(errs.Invalid, "a preview does not get the configuration %s, and the project file's value cannot "+
			`stand in for a secret: set one with "waypoint config set %s %[1]s=..."`, name, flags)
	}
	return nil
}

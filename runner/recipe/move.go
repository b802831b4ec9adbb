package recipe

import (
	"cmp"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"waypoint/runner/plugin/docker"
	"waypoint/runner/projectfile"
)

// This file adapts an app from a recipe to another workspace or another cluster.

// ChangeBody lets a function change the app's deploy block each time that it is decoded.
func ChangeBody(app *projectfile.App, change func(*docker.Body)) {
	app.Deploy.Use.Restrict(func(target any) error {
		if body, ok := target.(*docker.Body); ok {
			change(body)
		}
		return nil
	})
}

// DropOverrides takes out the values from the blocks for the recipe's workspace, and returns their names.
func DropOverrides(app *projectfile.App) (names []string) {
	names = slices.Sorted(maps.Keys(app.Own))
	app.Files = slices.DeleteFunc(app.Files, func(file projectfile.File) bool { return app.Own[file.Name] })
	for _, name := range names {
		delete(app.Env, name)
		if general, exists := app.Replaced[name]; exists {
			app.Env[name] = general
		}
	}
	if app.Deploy.IsOwn {
		names = append(names, "static_environment")
		ChangeBody(app, func(body *docker.Body) { body.StaticEnvironment = nil })
	}
	return names
}

// address matches a host with its scheme and port. It takes in a mailbox too, so that mail addresses stay as they are.
var address = regexp.MustCompile(`(https?://)?([\w.@-]+)(:\d+)?`)

// ReplaceURLs gives an app the present URLs and hosts of its project's apps, wherever it has the former ones. The keys
// of both maps are the names of apps.
func ReplaceURLs(app *projectfile.App, former, present map[string]string) {
	replacements := map[string]string{}
	for name := range former {
		from, fromErr := url.Parse(former[name])
		to, toErr := url.Parse(present[name])
		if fromErr == nil && toErr == nil && to.Host != "" {
			replacements[from.Scheme+"://"+from.Host] = to.Scheme + "://" + to.Host
			replacements[from.Hostname()] = to.Hostname()
		}
	}
	replace := func(text string) string {
		return address.ReplaceAllStringFunc(text, func(match string) string {
			parts := address.FindStringSubmatch(match)[1:]
			parts[1] = cmp.Or(replacements[parts[1]], parts[1])
			return cmp.Or(replacements[match], strings.Join(parts, ""))
		})
	}
	replaceAll := func(env map[string]string, commands ...[]string) {
		for name, value := range env {
			env[name] = replace(value)
		}
		for _, command := range commands {
			for i, arg := range command {
				command[i] = replace(arg)
			}
		}
	}
	replaceAll(app.Env, app.Service.GetHealth().GetCommand())
	if health := app.Service.GetHealth(); health != nil {
		health.Host = replace(health.GetHost())
	}
	for _, schedule := range app.Schedules {
		replaceAll(nil, schedule.GetCommand())
	}
	for i, file := range app.Files {
		app.Files[i].Content = replace(file.Content)
	}
	ChangeBody(app, func(body *docker.Body) { replaceAll(body.StaticEnvironment, body.Entrypoint, body.Command) })
}

package starter

import (
	"cmp"
	"encoding/json"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// siteOutput returns the directory to which the build script writes a static site, or "" if that is unknown.
func (s sources) siteOutput() string {
	builds := func(expression string) bool {
		return regexp.MustCompile(expression).MatchString(s.npm.commands("build"))
	}
	var output string
	switch {
	case s.exportsNext():
		output = "out"
	case builds(`(react-scripts|docusaurus|craco) build`) || s.svelteAdapter() == "static":
		output = "build"
	case builds(`(parcel|vue-cli-service|astro) build`):
		output = "dist"
	case builds(`gatsby build`):
		output = "public"
	case builds(`eleventy`):
		output = cmp.Or(s.value(`output: *["']([\w./-]+)["']`, s.glob(".eleventy.js", "eleventy.config.*")...), "_site")
	case builds(`nux[ti] generate`):
		return ".output/public"
	case builds(`\bng build`):
		output = s.angularOutput()
	case builds(`vite build`) && s.has("index.html"): // Frameworks with servers have no such page.
		output = cmp.Or(s.value(`outDir: *["']([\w./-]+)["']`, s.glob("vite.config.*")...), "dist")
	}
	output = path.Clean(output)
	if !plainPath.MatchString(output) {
		return ""
	}
	return output
}

// angularOutput returns the directory of the first app in angular.json.
func (s sources) angularOutput() string {
	var workspace struct {
		Projects map[string]struct {
			ProjectType string
			Architect   struct {
				Build struct {
					Builder string
					Options struct{ OutputPath any }
				}
			}
		}
	}
	text, _ := s.read("angular.json")
	_ = json.Unmarshal(text, &workspace) // Without the file, the output is unknown.
	for _, name := range slices.Sorted(maps.Keys(workspace.Projects)) {
		if workspace.Projects[name].ProjectType == "library" {
			continue
		}
		build := workspace.Projects[name].Architect.Build
		base, browser := "dist/"+name, ""
		if strings.HasSuffix(build.Builder, ":application") {
			browser = "browser"
		}
		switch configured := build.Options.OutputPath.(type) {
		case string:
			base = configured
		case map[string]any:
			base, _ = configured["base"].(string)
			if own, isSet := configured["browser"].(string); isSet {
				browser = own
			}
		}
		return path.Join(base, browser)
	}
	return ""
}

func findSite(s sources) string {
	if s.siteOutput() == "" {
		return ""
	}
	return "package.json"
}

// planSite uses a Dockerfile, so that runners need no Node.js, and only the build's output gets into the image.
func planSite(v *server) error {
	v.User = "node"
	v.Version = v.src.nodeVersion()
	v.Public = v.src.siteOutput()
	v.Fallback = v.src.fallbackPage()
	v.installPackages(&v.stageSteps)
	v.findBuildArguments()
	v.addBuild(append(v.usedBuilds(), v.src.packageManager().program+" run build")...)
	return nil
}

// fallbackPage returns the page that a single-page app has for all its routes, or "" if the build writes one for each.
func (s sources) fallbackPage() string {
	generators := regexp.MustCompile(`(docusaurus|astro|gatsby) build|eleventy|nux[ti] generate`)
	switch {
	case s.svelteAdapter() == "static":
		if page := s.value(`fallback: *["']([\w-]+\.html)["']`, s.svelteConfigs()...); page != "404.html" {
			return page
		}
		return ""
	case s.mentions(`\bssr: *false`, s.glob("nuxt.config.*")...):
		return "200.html"
	case s.exportsNext() || generators.MatchString(s.npm.commands("build")):
		return ""
	}
	return "index.html"
}

package starter

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// This file gives an app the variables that it needs.

const exampleEnv = ".env.example"

var (
	exampleLine = regexp.MustCompile(`(?m)^(?:export +)?([A-Z][A-Z0-9_]{0,60}) *= *["']?([^"'\s]*)`)
	// publicName matches the variables that builds write into the code for browsers.
	publicName = regexp.MustCompile(`^(NEXT_PUBLIC|VITE|PUBLIC|REACT_APP|GATSBY)_`)
	// keyName matches the variables for keys that an app uses only itself, so that any random value will do.
	keyName = regexp.MustCompile(`^((BETTER_|NEXT)?AUTH_SECRET|SESSION_(SECRET|PASSWORD)|COOKIE_SECRET|JWT_SECRET|SECRET_KEY|PAYLOAD_SECRET)$`)
	urlName = regexp.MustCompile(`^((APP|BASE|SITE|(BETTER_|NEXT)?AUTH)_URL|ORIGIN)$`)
)

// variables are the values that an app gets, and where they come from.
type variables struct {
	Secret string            // what the variable secret_key generates, or empty
	Env    map[string]string // expressions of HCL
	// Inputs are the names of the variables without which the app cannot be built, and that only its user knows.
	Inputs []string
	// Arguments are the names of the variables that the build takes from build_args.
	Arguments []string
	// placeholders are assignments that the build needs, but whose values it does not use.
	placeholders []string
}

// HasURL reports whether the app is told its own URL.
func (v variables) HasURL() bool {
	return slices.Contains(slices.Collect(maps.Values(v.Env)), "var.url")
}

// examples returns the names in .env.example in their order, and their values.
func (s sources) examples() (names []string, values map[string]string) {
	values = map[string]string{}
	for _, match := range exampleLine.FindAllStringSubmatch(s.text(exampleEnv), -1) {
		if _, isKnown := values[match[1]]; !isKnown {
			names = append(names, match[1])
		}
		values[match[1]] = match[2]
	}
	return names, values
}

// findVariables gives values to the variables in .env.example as far as it can, and names the others. The regular
// expression matches the code before a variable's name.
func (v *server) findVariables(reads string) {
	v.findBuildArguments()
	names, examples := v.src.examples()
	if name := v.src.value(reads+`((?:AUTH|SESSION|COOKIE|JWT)_SECRET)\b`, v.src.code()...); name != "" && !slices.Contains(names, name) {
		names = append(names, name)
	}
	asserted := v.src.values(reads+`(\w+)!(?:[^=]|$)`, v.src.code()...) // TypeScript has this sign for a value that must exist.
	var optional []string
	for _, name := range names {
		isWired := slices.ContainsFunc(v.Databases, func(d database) bool { return d.Variable == name })
		switch {
		case isWired || v.Env[name] != "" || publicName.MatchString(name) || slices.Contains([]string{"PORT", "HOST", "NODE_ENV"}, name):
		case keyName.MatchString(name):
			v.generateKey(name)
		case urlName.MatchString(name) && strings.Contains(examples[name], "://localhost"):
			v.Env[name] = "var.url"
		case slices.Contains(asserted, name) && name != "URL": // The project file has a variable "url" of its own.
			v.Inputs = append(v.Inputs, name)
			v.Env[name] = "var." + strings.ToLower(name)
		default:
			optional = append(optional, name)
		}
	}
	if len(optional) > 0 {
		v.warn(`%s also lists %s: set those that the app needs with "waypoint config set"`, exampleEnv, some(optional))
	}
}

// findBuildArguments lets the build have the variables for browsers.
func (v *server) findBuildArguments() {
	names, _ := v.src.examples()
	v.Arguments = slices.DeleteFunc(names, func(name string) bool { return !publicName.MatchString(name) })
	if v.OwnDockerfile != "" {
		v.Arguments = nil
	}
	if len(v.Arguments) > 0 {
		v.warn("the build writes %s into the code for browsers: set those that the app needs in build_args", some(v.Arguments))
	}
}

// addBuild adds the step that builds the app. Frameworks load the app's modules then, so it gets their variables.
func (v *server) addBuild(commands ...string) {
	for _, name := range v.Arguments {
		v.Steps = append(v.Steps, "ARG "+name)
	}
	var mounts string
	assignments := slices.Clone(v.placeholders)
	for _, name := range v.Inputs {
		mounts += "--mount=type=secret,id=" + name + ",uid=1000 "
		assignments = append(assignments, name+`="$(cat /run/secrets/`+name+`)"`)
	}
	if len(assignments) > 0 {
		commands = slices.Insert(commands, 0, mounts+"export "+strings.Join(assignments, " "))
	}
	v.Steps = append(v.Steps, run(commands...))
}

// some lists the first few of many names.
func some(names []string) string {
	const shown = 6
	if len(names) > shown {
		return strings.Join(names[:shown], ", ") + " and more"
	}
	return strings.Join(names, ", ")
}

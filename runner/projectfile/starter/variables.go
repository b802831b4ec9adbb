package starter

import (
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

// ownURL is the expression for the app's URL.
const ownURL = "var.url"

// variables are the values that an app gets, and where they come from.
type variables struct {
	Secret string            // what the variable secret_key generates, or empty
	Env    map[string]string // expressions of HCL
	// BuildSecrets has the expressions for the secrets that the Dockerfile mounts.
	BuildSecrets map[string]string
	Inputs       []input
	// Arguments are the names of the variables that the build takes from build_args.
	Arguments []string
	// placeholders are assignments that the build needs, but whose values it does not use.
	placeholders []string
	// checked are the names of the variables in Env without which the build fails.
	checked []string
}

// input is a variable without which the app cannot be built, and whose value only its user knows.
type input struct{ Name, Purpose string }

// examples returns the names in .env.example in their order, and their values.
func (s sources) examples() (names []string, values map[string]string) {
	values = map[string]string{}
	for _, match := range exampleLine.FindAllStringSubmatch(s.text(s.nearest(exampleEnv)), -1) {
		if _, isKnown := values[match[1]]; !isKnown {
			names = append(names, match[1])
		}
		values[match[1]] = match[2]
	}
	return names, values
}

// schema returns the variables that the app validates with a library such as Zod, and those of them that it demands.
func (s sources) schema() (all, required []string) {
	validates := regexp.MustCompile(`createEnv\(|[pP]arse\((process|Bun)\.env\)`)
	field := regexp.MustCompile(`(?m)^\s*(?:([A-Z][A-Z0-9_]{0,60})|\w+) *:|^\s*\}`)
	rule, lenient := regexp.MustCompile(`\bz\s*\.`), regexp.MustCompile(`\.(optional|default|nullish|catch)\(`)
	for _, file := range s.allCode() {
		text := s.text(file)
		if !strings.Contains(strings.ToLower(file), "env") && !strings.Contains(file, "config") || !validates.MatchString(text) {
			continue
		}

		// The rule of a field reaches to the next field.
		fields := field.FindAllStringSubmatchIndex(text, -1)
		for i, at := range fields[:max(len(fields)-1, 0)] {
			chain := text[at[1]:fields[i+1][0]]
			if at[2] < 0 || !rule.MatchString(chain) || slices.Contains(all, text[at[2]:at[3]]) {
				continue
			}
			all = append(all, text[at[2]:at[3]])
			if !lenient.MatchString(chain) {
				required = append(required, text[at[2]:at[3]])
			}
		}
	}
	return all, required
}

// findVariables gives values to the variables in .env.example and in the app's schema as far as it can, and names the
// others. The regular expression matches the code before a variable's name.
func (v *server) findVariables(reads string) {
	names, examples := v.src.examples()
	validated, required := v.src.schema()
	key := v.src.value(reads+`((?:AUTH|SESSION|COOKIE|JWT)_SECRET)\b`, v.src.code()...)
	for _, name := range append([]string{key}, required...) {
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	// TypeScript has this sign for a value that must exist.
	asserted := v.src.values(reads+`(\w+)!(?:[^=]|$)`, v.src.allCode()...)

	var optional []string
	for _, name := range names {
		isWired := slices.ContainsFunc(v.Databases, func(d database) bool { return d.Variable == name })
		isDemanded := slices.Contains(required, name) || (slices.Contains(asserted, name) && !publicName.MatchString(name))
		switch {
		case isWired || v.Env[name] != "" || slices.Contains([]string{"PORT", "HOST", "NODE_ENV"}, name):
			continue
		case keyName.MatchString(name):
			v.generateKey(name)
		case urlName.MatchString(name) && strings.Contains(examples[name], "://localhost"):
			v.Env[name] = ownURL
		case isDemanded && name != "URL": // The project file has a variable "url" of its own.
			v.Inputs = append(v.Inputs, input{name, "which the app and its build need"})
			v.Env[name] = "var." + strings.ToLower(name)
		case !publicName.MatchString(name):
			optional = append(optional, name)
		}
		if v.Env[name] != "" && (isDemanded || slices.Contains(validated, name)) {
			v.checked = append(v.checked, name)
		}
	}

	v.findBuildArguments()
	if len(optional) > 0 {
		v.warn(`%s also lists %s: set those that the app needs with "waypoint config set"`, exampleEnv, some(optional))
	}
}

// findBuildArguments lets the build have the variables for browsers.
func (v *server) findBuildArguments() {
	if v.OwnDockerfile != "" {
		return
	}
	names, _ := v.src.examples()
	for _, name := range append(names, v.src.values(`(?:process|import\.meta)\.env\.([A-Z][A-Z0-9_]{0,60})\b`, v.src.code()...)...) {
		// Create React App sets PUBLIC_URL itself.
		if publicName.MatchString(name) && name != "PUBLIC_URL" && v.Env[name] == "" && !slices.Contains(v.Arguments, name) {
			v.Arguments = append(v.Arguments, name)
		}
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
	if len(v.checked)+len(v.placeholders) > 0 {
		commands = slices.Insert(commands, 0, exportSecrets(v.checked, v.placeholders))
	}
	for _, name := range v.checked {
		v.BuildSecrets[name] = v.Env[name]
	}
	v.Steps = append(v.Steps, run(commands...))
}

// exportSecrets returns the beginning of a RUN instruction that exports secrets of the build, after other assignments.
func exportSecrets(names, assignments []string) string {
	var mounts string
	assignments = slices.Clone(assignments)
	for _, name := range names {
		mounts += "--mount=type=secret,id=" + name + ",mode=0444 "
		assignments = append(assignments, name+`="$(cat /run/secrets/`+name+`)"`)
	}
	return mounts + "export " + strings.Join(assignments, " ")
}

// some lists the first few of many names.
func some(names []string) string {
	const shown = 6
	if len(names) > shown {
		return strings.Join(names[:shown], ", ") + " and more"
	}
	return strings.Join(names, ", ")
}

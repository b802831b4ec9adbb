package compose

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var dokployReference = regexp.MustCompile(`\$\{([^}]+)\}`)

// dokployAppName is the variable in which Dokploy has the name of the project.
const dokployAppName = "APP_NAME"

// dokployHelper matches the names of Dokploy's helpers.
var dokployHelper = regexp.MustCompile(
	`^(domain|base64|password|hash|uuid|timestamp(m?s)?|randomPort|jwt|username|email)$`)

// dokployValues turns the texts of a template of Dokploy into marked texts. They can refer to the template's variables
// and to helpers, such as ${password:32}, which become generated variables of the project file.
type dokployValues struct {
	vars *variables
	// variables and environment have the texts of [variables] and config.env by name.
	variables, environment map[string]string
	// done has the marked texts of these entries. An entry that is being expanded has nil.
	done map[dokployEntry]*string
	// hosts are pairs of a text such as "api-${domain}" and the marked text of the host that it stands for.
	hosts []string
	// mainHost is the marked text for a domain that belongs to no service.
	mainHost string
	// names is the set of the names that variables have got.
	names map[string]bool
	// prefersHelpers says that a helper replaces the fixed value of a variable with its name, as in Dokploy. Otherwise
	// placeholders gets the names of such variables.
	prefersHelpers bool
	placeholders   []string

	depth int
	err   error
}

type dokployEntry struct {
	name          string
	isEnvironment bool
}

func newDokployValues(vars *variables, declared map[string]any, environment map[string]string) *dokployValues {
	v := &dokployValues{
		vars:        vars,
		variables:   map[string]string{},
		environment: environment,
		done:        map[dokployEntry]*string{},
		names:       map[string]bool{},
	}
	for name, value := range declared {
		v.variables[name] = fmt.Sprint(value)
	}
	return v
}

// addHost says that the text of a domain's host stands for the host of a service.
func (v *dokployValues) addHost(text, service string, port uint32) {
	found := dokployReference.FindStringSubmatch(text)
	isVariable := found != nil && found[0] == text
	name := service + "_domain"
	if isVariable {
		name = found[1]
	}
	name = v.freeName(name)
	host := v.vars.textOf(v.vars.hostOf(service, port, name, v.freeName(name+"_url")))
	v.mainHost = cmp.Or(v.mainHost, host)
	if isVariable {
		v.done[dokployEntry{name: found[1]}] = &host
	} else if found != nil {
		v.hosts = append(v.hosts, text, host)
	}
}

// freeName returns a name for a variable that no other variable of the template has. A generated value is kept under
// this name, so the name must not depend on which services are selected.
func (v *dokployValues) freeName(wish string) string {
	base := notWord.ReplaceAllString(wish, "_")
	name := base
	for n := 2; v.names[name]; n++ {
		name = base + "_" + strconv.Itoa(n)
	}
	v.names[name] = true
	return name
}

// ofEnvironment returns the marked text of an entry of config.env.
func (v *dokployValues) ofEnvironment(name string) string {
	text, _ := v.entry(dokployEntry{name: name, isEnvironment: true})
	return text
}

// entry returns the marked text of an entry. It returns false if there is no such entry, or if it refers to itself.
func (v *dokployValues) entry(key dokployEntry) (string, bool) {
	if text, isKnown := v.done[key]; isKnown && text == nil {
		return "", false
	} else if isKnown {
		return *text, true
	}
	raw, exists := v.variables[key.name]
	if key.isEnvironment {
		raw, exists = v.environment[key.name]
	}
	if !exists {
		return "", false
	}
	v.done[key] = nil
	v.depth++
	text := v.expandWith(raw, key.name, key.isEnvironment)
	v.depth--
	isPlaceholder := !key.isEnvironment && dokployHelper.MatchString(key.name) && !strings.Contains(text, mark) &&
		raw != "${"+key.name+"}"
	if isPlaceholder && v.prefersHelpers {
		text, _ = v.helper(key.name, key.name)
	} else if isPlaceholder {
		v.placeholders = append(v.placeholders, key.name)
	}
	v.done[key] = &text
	return text, true
}

// expand returns the marked form of a text. The variables for its helpers are named after owner.
func (v *dokployValues) expand(text, owner string) string { return v.expandWith(text, owner, false) }

// expandWith is like expand. The text can refer to entries of config.env only if it is one itself: in a file, such a
// reference is meant for the shell of the container.
func (v *dokployValues) expandWith(text, owner string, isEnvironment bool) string {
	switch {
	case strings.Contains(text, mark):
		v.err = errors.New(owner + " has a NUL byte: remove it")
	case v.depth > maxNesting:
		v.err = fmt.Errorf("variables refer to each other more than %d levels deep: use fewer", maxNesting)
	}
	text = strings.NewReplacer(v.hosts...).Replace(text)
	return dokployReference.ReplaceAllStringFunc(text, func(match string) string {
		if v.err != nil {
			return ""
		}
		name := match[2 : len(match)-1]
		value, found := v.entry(dokployEntry{name: name})
		if !found {
			value, found = v.helper(name, owner)
		}
		if !found && isEnvironment {
			value, found = v.entry(dokployEntry{name: name, isEnvironment: true})
		}
		if !found {
			return match
		}
		v.vars.expanded += len(value)
		if v.vars.expanded > maxExpanded {
			v.err = fmt.Errorf("the values are larger than %d MiB: use fewer references", maxExpanded>>20)
		}
		return value
	})
}

// helper returns the marked text for the call of a helper, and false if there is no such helper.
func (v *dokployValues) helper(call, owner string) (string, bool) {
	name, argument, hasArgument := strings.Cut(call, ":")
	number, err := strconv.Atoi(argument)
	hasLength := err == nil && number > 0
	generate := func(kind string, length int) string {
		if hasLength && length > 0 {
			length = number
		}
		return v.generate(owner, supply{generate: kind, length: length})
	}
	switch {
	case call == "domain":
		return cmp.Or(v.mainHost, "localhost"), true
	case call == dokployAppName && v.prefersHelpers:
		return v.vars.get(EnvName), true
	case call == "uuid":
		return generate("uuid", 0), true
	case call == "username":
		return generate("user", 0), true
	case call == "email":
		return generate("user", 0) + "@example.com", true
	case call == "randomPort":
		// A port must be known when the file is translated, and stay the same.
		return fmt.Sprint(20000 + crc32.ChecksumIEEE([]byte(owner))%10000), true
	case name == "timestamp" || name == "timestampms" || name == "timestamps":
		return v.timestamp(name != "timestamps", argument, owner)
	case name == "jwt" && hasLength:
		return v.generate(owner, supply{generate: "hex", length: 2 * number}), true
	case name == "jwt":
		return v.token(argument, owner), true
	case hasArgument && !hasLength:
		return "", false // The text is for a shell, as in ${password:-none}.
	case name == "password":
		return generate("password", 16), true
	case name == "base64":
		return generate("base64", 32), true
	case name == "hash":
		return generate("hex", 8), true
	}
	return "", false
}

func (v *dokployValues) generate(owner string, from supply) string {
	return v.vars.textOf(v.vars.later(v.freeName(owner), from))
}

// timestamp returns the Unix time of a date, or of the first deployment if the date is empty.
func (v *dokployValues) timestamp(inMilliseconds bool, date, owner string) (string, bool) {
	suffix := ""
	if inMilliseconds {
		suffix = "000"
	}
	if date == "" {
		return v.generate(owner, supply{generate: "timestamp"}) + suffix, true
	}
	for _, layout := range []string{time.RFC3339, time.DateOnly} {
		if at, err := time.Parse(layout, date); err == nil {
			return fmt.Sprint(at.Unix(), suffix), true
		}
	}
	return "", false
}

// token returns the marked text for ${jwt:KEY:CLAIMS}. Both arguments name variables, and may be missing.
func (v *dokployValues) token(arguments, owner string) string {
	keyName, claimsName, _ := strings.Cut(arguments, ":")
	from := supply{generate: "jwt"}
	if key, found := v.entry(dokployEntry{name: keyName}); found {
		from.signedWith = v.vars.derived(v.freeName(keyName+"_key"), key)
		if from.signedWith.supply.text != "" {
			v.err = errors.New("the key " + keyName + " of a token has several parts: use one helper for it")
		}
	}
	claims := map[string]any{}
	text, _ := v.entry(dokployEntry{name: claimsName})
	if json.Unmarshal([]byte(v.vars.value(text)), &claims) != nil || claims == nil {
		claims = map[string]any{} // Dokploy ignores such claims too.
	}
	if claims["iss"] == nil {
		claims["iss"] = "dokploy"
	}
	encoded, _ := json.Marshal(claims) // The values have just been decoded from JSON.
	from.claims = "jsondecode(" + quote(string(encoded)) + ")"
	return v.generate(owner, from)
}

package compose

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// standIn begins the value that a variable has during the translation if only a job knows its real value.
const standIn = "waypointstandin"

var standInNumber = regexp.MustCompile(standIn + `(\d+)x`)

// supply says how the project file gets the value of a variable that a template defines. Without any of its fields,
// the user must give the value.
type supply struct {
	// text is a marked text, which is written wherever the variable is used.
	text string
	// isDefault says that the variable's value is the default of its block.
	isDefault bool

	// generate, length and claims are attributes of the block. Claims is an expression.
	generate, claims string
	length           int
	signedWith       *variable

	// urlOf and hostOf name the service whose URL or host is the value.
	urlOf, hostOf string
	// port is the service's port that the template means. It may be 0.
	port uint32
	// url is the variable for the URL that belongs to the host.
	url *variable
}

// use says how a Compose file refers to a variable.
type use struct{ withDefault, withoutDefault, isRequired bool }

// usesOf returns the variables to which the text of a Compose file refers.
func usesOf(text string) map[string]use {
	uses := map[string]use{}
	for _, groups := range referenceStart.FindAllStringSubmatch(text, -1) {
		name := groups[1] + groups[2]
		found := uses[name]
		if strings.HasSuffix(groups[3], "-") {
			found.withDefault = true
		} else {
			found.withoutDefault = true
		}
		found.isRequired = found.isRequired || groups[3] == ":?"
		uses[name] = found
	}
	delete(uses, "") // The match was "$$".
	return uses
}

// later returns a variable whose value only a job knows.
func (v *variables) later(name string, from supply) *variable {
	value := standIn + strconv.Itoa(len(v.standIns)) + "x"
	if from.urlOf != "" {
		value = "http://" + value
	}
	found := &variable{name: name, value: value, set: true, supply: &from}
	v.standIns = append(v.standIns, found)
	return found
}

// nameExpression returns the expression for the name of a host, in which stand-ins have replaced the references.
func (v *variables) nameExpression(name string) string {
	return v.expression(standInNumber.ReplaceAllStringFunc(name, func(match string) string {
		i := slices.IndexFunc(v.standIns, func(found *variable) bool { return found.value == match })
		if i < 0 {
			return match
		}
		return v.textOf(v.standIns[i])
	}))
}

// hostOf returns the variable for the host of a service's port. Its supply has the variable for the URL.
func (v *variables) hostOf(service string, port uint32, hostName, urlName string) *variable {
	url := v.later(urlName, supply{urlOf: service, port: port})
	return v.later(hostName, supply{hostOf: service, port: port, url: url})
}

// derived returns a variable whose value is a marked text. If that is a single reference, it is that variable.
func (v *variables) derived(name, text string) *variable {
	literals, references := v.split(text)
	switch {
	case len(references) == 0:
		return &variable{name: name, value: text, set: true, supply: &supply{isDefault: true}}
	case len(references) == 1 && literals[0]+literals[1] == "" && references[0].operator == "":
		return references[0].variable
	}
	return &variable{name: name, value: v.value(text), set: true, supply: &supply{text: text}}
}

// textOf returns the marked text that stands for a variable.
func (v *variables) textOf(found *variable) string {
	if found.supply != nil && found.supply.text != "" {
		return found.supply.text
	}
	return v.refer(reference{variable: found})
}

// mayDefine reports whether a template may give a variable its value. The user's value comes first. So does the default
// in a Compose file that may have been deployed before, because that default may be the password of its data.
func (r *reader) mayDefine(name string, uses map[string]use) bool {
	r.vars.used[name] = true
	if known := r.vars.byName[name]; known != nil && known.set {
		return false
	}
	return r.options.IsTemplate || !uses[name].withDefault
}

// leaveToUser defines the variables that a template requires but leaves empty. They must be set before "waypoint up",
// but need not keep "waypoint init" from writing the project file.
func (r *reader) leaveToUser(uses map[string]use) {
	for _, name := range slices.Sorted(maps.Keys(uses)) {
		known := r.vars.byName[name]
		if uses[name].isRequired && (known == nil || known.value == "") {
			r.vars.byName[name] = r.vars.later(name, supply{})
		}
	}
}

// suppliedExpression is expressionOf for a variable of a template. It returns "" for one that is like any other.
func (v *variables) suppliedExpression(r reference) string {
	switch {
	case r.supply == nil || r.supply.isDefault:
		return ""
	case r.operator == "+":
		return v.expression(r.other)
	case r.supply.text != "":
		return v.expression(r.supply.text)
	case r.supply.signedWith != nil:
		v.expressionOf(reference{variable: r.supply.signedWith})
	}
	return "var." + v.declareOnce(r.variable)
}

// writeSupplied writes the attributes of a variable that a template defines. Only a variable that the user must give
// reads the shell, in which names such as USER or LANG mean something else than in the template.
func (found *variable) writeSupplied(w *writer) {
	from := found.supply
	if *from == (supply{}) {
		w.set("env", list([]string{found.name}, quote))
	}
	if from.isDefault {
		w.set("default", quote(found.value))
	}
	w.text("generate", from.generate)
	if from.length > 0 {
		w.set("length", strconv.Itoa(from.length))
	}
	if from.signedWith != nil {
		w.text("signed_with", from.signedWith.id)
	}
	w.set("claims", from.claims)
	w.text("url_of", from.urlOf)
	w.text("host_of", from.hostOf)
	w.text("env_file", dotEnv)
	isGiven := from.generate+from.urlOf+from.hostOf == ""
	w.flag("sensitive", isGiven && found.secret())
}

// preferURLs replaces each "https://HOST" or "http://HOST" in a text that has been split by the app's URL, because the
// author of a template does not know the scheme and the port at which visitors reach the cluster.
func preferURLs(literals []string, references []reference) {
	for i, r := range references {
		if r.supply == nil || r.supply.url == nil || r.operator == "+" {
			continue
		}
		rest := literals[i+1]
		hostGoesOn := rest != "" && strings.ContainsAny(rest[:1], ":.-")
		for _, scheme := range []string{"http://", "https://"} {
			if before, found := strings.CutSuffix(literals[i], scheme); found && !hostGoesOn {
				literals[i] = before
				references[i] = reference{variable: r.supply.url}
			}
		}
	}
}

// checkStandIns refuses the lines of the project file in which a variable has become its stand-in.
func (t *translator) checkStandIns(w *writer) {
	for i, line := range w.lines {
		found := standInNumber.FindStringSubmatch(line)
		if found == nil {
			continue
		}
		if n, err := strconv.Atoi(found[1]); err == nil && n < len(t.vars.standIns) {
			t.refuseAt("", w.origins[i], "the value of "+t.vars.standIns[n].name+" is not known before \"waypoint up\", "+
				"but a name, a path or a port needs it now: set the variable that is used here in .env")
		}
	}
}

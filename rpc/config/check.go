package config

import (
	"regexp"
	"strings"

	"waypoint/api/configpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/names"
)

const (
	// maxTotal bounds the values and paths of one request, in bytes. A request becomes one entry of the Raft log, and a
	// large entry delays all other writes.
	maxTotal = 256 << 10
)

var environmentName = regexp.MustCompile(`^[a-zA-Z0-9_][a-zA-Z0-9_.:-]*$`)

func checkSet(req *configpb.SetRequest) error {
	if len(req.GetChanges()) == 0 {
		return errs.New(errs.Invalid, "the request changes nothing: name at least one variable to set or delete")
	}
	total := 0
	seen := map[string]bool{}
	for _, change := range req.GetChanges() {
		if err := checkChange(change); err != nil {
			return err
		}
		id := string(state.ConfigAAD(change.GetScope(), change.GetName()))
		if seen[id] {
			return errs.New(errs.Invalid,
				"variable %s is changed twice in one request: name each one once", change.GetName())
		}
		seen[id] = true
		total += len(change.GetValue()) + len(change.GetFile().GetPath())
	}
	if total > maxTotal {
		return errs.New(errs.Exhausted,
			"the values and paths of one call have %d bytes and may have at most %d together: "+
				"set fewer variables at a time",
			total, maxTotal)
	}
	return nil
}

func checkChange(change *configpb.Change) error {
	if err := checkName(change.GetName()); err != nil {
		return err
	}
	if err := checkScope(change.GetScope()); err != nil {
		return err
	}
	if len(change.GetSealed()) > 0 {
		return errs.New(errs.Invalid,
			"variable %s carries a sealed value: send the value itself, the server seals it", change.GetName())
	}
	if change.GetPreviews() && change.GetScope().GetWorkspace() != "" {
		return errs.New(errs.Invalid, "variable %s is for one workspace, so it cannot be marked for previews: "+
			"leave out the workspace", change.GetName())
	}
	return checkValue(change)
}

func checkValue(change *configpb.Change) error {
	value := change.GetValue()
	switch {
	case change.GetDelete() && value != "":
		return errs.New(errs.Invalid, "variable %s is deleted and set at once: do one of them", change.GetName())
	case change.GetFile() == nil && strings.ContainsRune(value, 0):
		return errs.New(errs.Invalid, "the value of variable %s holds a NUL byte, which no environment variable can: "+
			"encode it, for example with base64, or let it go to a file", change.GetName())
	case change.GetDelete() && change.GetFile() != nil:
		return errs.New(errs.Invalid,
			"variable %s is deleted and sent to a file at once: do one of them", change.GetName())
	case change.GetFile() != nil:
		return checkFile(change.GetName(), change.GetFile())
	}
	return nil
}

func checkName(name string) error {
	if !environmentName.MatchString(name) {
		return errs.New(errs.Invalid,
			`variable name %q is not allowed: begin with a letter, a digit or "_", `+
				`and use only these, ".", ":" and "-"`,
			names.Short(name))
	}
	return nil
}

func checkScope(scope *configpb.Scope) error {
	if scope.GetApp() != "" && scope.GetProject() == "" {
		return errs.New(errs.Invalid,
			"app %s is named without its project: name the project too", names.Short(scope.GetApp()))
	}
	if scope.GetDeployment() != "" && (scope.GetApp() == "" || scope.GetWorkspace() == "") {
		return errs.New(errs.Invalid,
			"deployment %s is named without its app and workspace: name them too", names.Short(scope.GetDeployment()))
	}
	if err := names.Optional("project", scope.GetProject()); err != nil {
		return err
	}
	if err := names.Optional("app", scope.GetApp()); err != nil {
		return err
	}
	if scope.GetWorkspace() == configpb.AllPreviews {
		return nil
	}
	return names.Optional("workspace", scope.GetWorkspace())
}

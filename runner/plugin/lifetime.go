package plugin

import (
	"cmp"

	"waypoint/errs"
)

// Lifetime says what it means if the command of an instance exits with code 0 by itself.
type Lifetime string

// These are the lifetimes. Their values are the attributes of the project file.
const (
	KeepsRunning Lifetime = ""         // The platform's restart policy decides.
	MayExit      Lifetime = "may_exit" // The instance has completed, and must not be started again.
	Task         Lifetime = "task"     // Likewise, and by default it is not started again after a failure either.
)

// Restart returns the restart policy of the instances. Given is the attribute "restart" of the platform's body, and
// may be empty, as may the result.
func (l Lifetime) Restart(given string) (string, error) {
	switch {
	case l == KeepsRunning:
		return given, nil
	case given == "always":
		return "", errs.New(errs.Invalid, `restart = "always" contradicts %s = true: remove one of them`, l)
	case l == Task:
		return cmp.Or(given, "never"), nil
	}
	return cmp.Or(given, "on-failure"), nil
}

// Environment returns the variables that the entrypoint needs for the lifetime.
func (l Lifetime) Environment() map[string]string {
	variables := map[string]string{}
	if l != KeepsRunning {
		variables["WAYPOINT_ENTRYPOINT_MAY_EXIT"] = "1"
	}
	if l == Task {
		// The configuration says whether the task has run already, and a migration must not run without its settings.
		variables["WAYPOINT_ENTRYPOINT_REQUIRE_CONFIG"] = "1"
	}
	return variables
}

package workspacepb

import (
	"strings"
)

// Describe returns a phrase for each kind of thing that the workspace has: "databases: cache, db".
func (x *Contents) Describe() (phrases []string) {
	add := func(kind string, names []string) {
		if len(names) > 0 {
			phrases = append(phrases, kind+": "+strings.Join(names, ", "))
		}
	}
	add("apps", x.GetApps())
	add("databases", x.GetDatabases())
	add("volumes", x.GetVolumes())
	add("hostnames", x.GetHostnames())
	add("variables", x.GetVariables())
	add("generated secrets", x.GetSecrets())
	if x.GetHasHistory() {
		phrases = append(phrases, "builds, deployments and logs")
	}
	if x.GetFollowsBranch() {
		phrases = append(phrases, "the setting to follow a branch")
	}
	if from := x.GetFork().GetFrom(); from != "" {
		phrases = append(phrases, "the record of its fork from "+from)
	}
	if x.GetRestore().IsUnfinished() {
		phrases = append(phrases, "an unfinished restore")
	}
	if x.GetImport() != nil {
		phrases = append(phrases, "the record of its import")
	}
	return phrases
}

// IsEmpty reports whether the workspace has nothing, and so does not exist.
func (x *Contents) IsEmpty() bool { return len(x.Describe()) == 0 }

// AppsAndData returns only the apps, the databases and the volumes.
func (x *Contents) AppsAndData() *Contents {
	return &Contents{Apps: x.GetApps(), Databases: x.GetDatabases(), Volumes: x.GetVolumes()}
}

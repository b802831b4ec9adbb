package projectpb

import (
	"fmt"
	"strings"
)

// RestoreOf returns the newest restore of a workspace, or nil.
func (x *Project) RestoreOf(workspace string) *Restore {
	for _, r := range x.GetRestores() {
		if r.GetWorkspace() == workspace {
			return r
		}
	}
	return nil
}

// IsUnfinished reports whether the workspace lacks data or apps until the restore goes on.
func (x *Restore) IsUnfinished() bool {
	return x.GetPhase() == Restore_PHASE_INCOMPLETE || x.GetPhase() == Restore_PHASE_DEPLOYING
}

// Lacking names the data that has no backup, as in "database db, volume cache". It is "" if nothing lacks.
func (x *Restore) Lacking() string { return nameData(x.GetLackingDatabases(), x.GetLackingVolumes()) }

// Lost is like Lacking, for the data of a lost cluster that is not back.
func (x *Restore) Lost() string { return nameData(x.GetLostDatabases(), x.GetLostVolumes()) }

// ServesWithLosses reports whether the workspace is back, and the user has yet to give up the lost data.
func (x *Restore) ServesWithLosses() bool { return !x.IsUnfinished() && x.Lost() != "" }

func nameData(databases, volumes []string) string {
	var names []string
	for _, name := range databases {
		names = append(names, "database "+name)
	}
	for _, name := range volumes {
		names = append(names, "volume "+name)
	}
	return strings.Join(names, ", ")
}

// Advice says why apps of the workspace are down during an unfinished restore, and which command goes on.
func (x *Restore) Advice(project string) string {
	command := fmt.Sprintf("waypoint restore -project=%s -workspace=%s", project, x.GetWorkspace())
	if lacking := x.Lacking(); lacking != "" {
		return fmt.Sprintf("the backup lacks %s, so the apps with that data stay down: "+
			`to start them without it, run "%s -start-empty"`, lacking, command)
	}
	return fmt.Sprintf(`workspace %s is not completely restored: go on with "%s"`, x.GetWorkspace(), command)
}

// BranchesOf returns the branches of a workspace, oldest first.
func (x *Project) BranchesOf(workspace string) (list []*Branch) {
	for _, b := range x.GetBranches() {
		if b.GetWorkspace() == workspace {
			list = append(list, b)
		}
	}
	return list
}

package state

import (
	"regexp"
	"strings"

	"waypoint/api/projectpb"
)

// This file has what is needed to tell a workspace's volumes from others with such names.

// WorkspaceGeneration returns how many workspaces of a name were destroyed by force.
func WorkspaceGeneration(project *projectpb.Project, workspace string) uint32 {
	for _, w := range project.GetAbandonedWorkspaces() {
		if w.GetName() == workspace {
			return w.GetCount()
		}
	}
	return 0
}

// ForeignVolumes returns the sources of other workspaces' volumes that begin as the sources of this workspace do.
func ForeignVolumes(tx *Tx, project, workspace string) (sources []string) {
	for _, p := range tx.Projects() {
		for _, v := range p.GetVolumes() {
			isOwn := p.GetName() == project && v.GetWorkspace() == workspace
			if !isOwn && isNamedAfter(v.GetSource(), project, workspace) {
				sources = append(sources, v.GetSource())
			}
		}
	}
	return sources
}

// afterWorkspace matches what follows the workspace in the source of a volume: its generation, if any, and a separator.
var afterWorkspace = regexp.MustCompile(`^(\.\d+)?_`)

// isNamedAfter reports whether a source is of the form that runners give to the volumes of a workspace.
func isNamedAfter(source, project, workspace string) bool {
	rest, found := strings.CutPrefix(source, project+"-"+workspace)
	if !found && workspace == "default" {
		rest, found = strings.CutPrefix(source, project)
	}
	return found && afterWorkspace.MatchString(rest)
}

// anonymousSource matches the random names of the volumes that an engine makes for the VOLUME of an image.
var anonymousSource = regexp.MustCompile(`^[0-9a-f]{64}$`)

// MayOwnVolume reports whether a workspace has the record of a source, or else may have made it. It has not if the files
// may be those of another workspace: its volume, a directory in that, or what it had before a restore.
func MayOwnVolume(all []*projectpb.Project, project, workspace, source string) bool {
	isTaken := false
	for _, p := range all {
		for _, v := range p.GetVolumes() {
			isOwn := p.GetName() == project && v.GetWorkspace() == workspace
			rest, isAlike := strings.CutPrefix(source, v.GetSource())
			switch {
			case !isAlike:
			case isOwn && rest == "":
				return true
			case !isOwn && (rest == "" || strings.HasPrefix(rest, ".") || strings.HasPrefix(rest, "-before-")):
				isTaken = true
			}
		}
	}
	return !isTaken && (isNamedAfter(source, project, workspace) || anonymousSource.MatchString(source))
}

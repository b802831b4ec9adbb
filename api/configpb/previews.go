package configpb

// AllPreviews stands in a scope for the workspaces of all previews. No workspace can have this name.
const AllPreviews = "pr-*"

// ReachesPreview reports whether the preview with this workspace may have the variable, if it is of its project.
func (x *Variable) ReachesPreview(workspace string) bool {
	switch x.GetScope().GetWorkspace() {
	case "":
		return x.GetPreviews()
	case workspace, AllPreviews:
		return true
	}
	return false
}

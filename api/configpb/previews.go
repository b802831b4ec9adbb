package configpb

// AllPreviews stands in a scope for the workspaces of all previews. No workspace can have this name.
const AllPreviews = "pr-*"

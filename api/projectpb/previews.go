package projectpb

import "slices"

// IsIn reports whether the app counts in a workspace. One that only pull requests have counts in their previews.
func (x *App) IsIn(workspace string) bool {
	return len(x.GetPreviews()) == 0 || slices.Contains(x.GetPreviews(), workspace)
}

package machinepb

// DefaultPatchWindow is when a new cluster is patched.
const DefaultPatchWindow = "sun 03:00 UTC"

// SetPatchWindowCommand is the remedy for a cluster without a window.
const SetPatchWindowCommand = `waypoint machine settings -patch-window="sun 03:00"`

// IsPatchingUndecided reports whether no window is set, and no admin has said that there should be none.
func (x *Settings) IsPatchingUndecided() bool {
	return x.GetPatchWindow() == "" && !x.GetPatchingDeclined()
}

// The kinds of the findings about a cluster that is not ready to be left alone.
const (
	KindNobodyNotified = "nobody-notified"
	KindNoPatchWindow  = "no-patch-window"
)

package previewpb

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
)

const (
	// DefaultLimit is Settings.Limit if the block has none.
	DefaultLimit = 5
	// MaxLimit is the highest value of Settings.Limit.
	MaxLimit = 100
	// MaxPreviews is how many previews a project may have, with those that wait.
	MaxPreviews = 200
)

// Workspace returns the name of the workspace that shows a pull request: "pr-42".
func Workspace(number uint64) string { return "pr-" + strconv.FormatUint(number, 10) }

// NeedsLogin reports whether the preview's visitors need tickets. The receiver may be nil.
func (x *Preview) NeedsLogin() bool {
	return x.GetIsolated() && x.GetSettings().GetFrom() != "" && !x.GetSettings().GetPublic()
}

// Word returns the state for people: "ready".
func (x State) Word() string { return strings.ToLower(strings.TrimPrefix(x.String(), "STATE_")) }

// LastPush returns PushedAt. For a preview that is older than that field, it returns the time of its last change.
func (x *Preview) LastPush() time.Time { return cmp.Or(x.GetPushedAt(), x.GetUpdatedAt()).AsTime() }

// ComparePushes orders previews by their last pushes, the oldest first.
func ComparePushes(a, b *Preview) int {
	return cmp.Or(a.LastPush().Compare(b.LastPush()), cmp.Compare(a.GetNumber(), b.GetNumber()))
}

// Agrees reports whether the settings stay as they are for a project file with a block, which is nil if it has none.
func (x *Settings) Agrees(block *Settings) bool {
	return proto.Equal(x, block) || (block == nil && x.GetBySwitch())
}

// Describe says in a sentence whether previews are on, and with which data. The receiver is nil if they are off.
func (x *Settings) Describe() string {
	switch {
	case x == nil:
		return `Previews are off, because the project has no "preview" block.`
	case x.GetFrom() == "":
		return fmt.Sprintf("Previews are on: at most %d, which start without data.", x.GetLimit())
	case x.GetPublic():
		return fmt.Sprintf("Previews are on: at most %d, which show a copy of workspace %s without a login.",
			x.GetLimit(), x.GetFrom())
	}
	return fmt.Sprintf("Previews are on: at most %d, which start with a copy of workspace %s.",
		x.GetLimit(), x.GetFrom())
}

// Warnings says why pull requests have no preview.
func (x *ListResponse) Warnings() (warnings []string) {
	if x.GetProblem() != "" {
		warnings = append(warnings, "Pull requests are not found: "+x.GetProblem())
	}
	for _, s := range x.GetSkipped() {
		warnings = append(warnings, fmt.Sprintf("Pull request %d is skipped, because %s", s.GetNumber(), s.Explain()))
	}
	return warnings
}

// Find returns the entry of a pull request that was skipped, or nil.
func (x *Comparison) Find(number uint64) *Skipped {
	for _, s := range x.GetSkipped() {
		if s.GetNumber() == number {
			return s
		}
	}
	return nil
}

// Explain says why the pull request has no preview, and how it gets one.
func (x *Skipped) Explain() string {
	if x.GetEvicted() {
		return "another pull request needed the place of its preview: the next push makes a new one"
	}
	if x.GetReason() == Skipped_REASON_DESTROYED {
		return "a user has destroyed its preview: the next push makes a new one"
	}
	return fmt.Sprintf(`workspace %s was made by hand, and is left alone: `+
		`to get a preview, remove it with "waypoint workspace destroy %[1]s"`, Workspace(x.GetNumber()))
}

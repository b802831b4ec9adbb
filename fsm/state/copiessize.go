package state

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/copiespb"
	"waypoint/internal/amount"
)

// sizeWarning is the share of its size, in percent, from which a volume is filling up however slowly it grows.
const sizeWarning = 80

// shortOfRoom says that a volume is full, or soon will be.
func (tx *Tx) shortOfRoom(v *copiespb.Volume, now time.Time) []Trouble {
	shortage := v.Shortage()
	size := v.GetOptions().GetSizeBytes()
	if shortage == nil && (size == 0 || v.Bytes() < size/100*sizeWarning) {
		return nil
	}
	text := "it has " + amount.Bytes(v.Bytes())
	limit := "its size of " + amount.Bytes(size)
	remedy := `raise the volume's "size" and run "waypoint up"`
	if shortage.GetOfStore() {
		limit = "the reserve that the volume storage on " + v.GetWriter() + " keeps for other volumes"
		remedy = "make room on the disk of " + v.GetWriter() + `; the volume's "size" sets a limit of its own`
	}
	apps := tx.describeUsers(v)
	trouble := Trouble{Kind: TroubleFull, Next: `delete files with "waypoint exec", or ` + remedy}
	switch {
	case shortage.GetStage() == copiespb.Shortage_STAGE_STOPPED:
		trouble.Text = fmt.Sprintf("%s and kept growing after it had reached %s, so %s cannot run", text, limit, apps)
		trouble.Next = fmt.Sprintf("deploy a version that writes less, delete files in %s on %s, or %s",
			shortage.GetPath(), v.GetWriter(), remedy)
	case shortage.IsFull():
		trouble.Text = fmt.Sprintf("%s and has reached %s, so the writes of %s fail", text, limit, apps)
	case shortage.GetFullAt() != nil:
		left := max(shortage.GetFullAt().AsTime().Sub(now).Round(time.Minute), time.Minute)
		if left > 2*time.Hour {
			left = left.Round(time.Hour)
		}
		trouble.Kind = TroubleFilling
		trouble.Text = fmt.Sprintf("%s, and in about %s reaches %s, where the writes of %s fail",
			text, amount.Span(left), limit, apps)
	default:
		trouble.Kind = TroubleFilling
		trouble.Text = fmt.Sprintf("%s and is close to %s, where the writes of %s fail", text, limit, apps)
	}
	return []Trouble{trouble}
}

// describeUsers names the apps that mount a volume: "app web", or "apps web, worker".
func (tx *Tx) describeUsers(v *copiespb.Volume) string {
	var names []string
	for _, app := range tx.Project(v.GetProject()).GetApps() {
		ref := &apppb.Ref{Project: v.GetProject(), App: app.GetName(), Workspace: v.GetWorkspace()}
		if slices.Contains(tx.copiesMountedBy(ref), v.GetId()) {
			names = append(names, app.GetName())
		}
	}
	switch len(names) {
	case 0:
		return "its apps"
	case 1:
		return "app " + names[0]
	}
	return "apps " + strings.Join(names, ", ")
}

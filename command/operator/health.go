package operator

import (
	"fmt"
	"io"
	"slices"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/command/output"
	"waypoint/internal/amount"
)

// healthHelp explains the cells of healthCells.
const healthHelp = `HEALTH is the leader's view: "ok", "silent" if a server does not respond, or "behind" if it does not keep
up with the log. CONTACT is the time since the leader last heard from the server, and LAG is the number of log entries that
it lacked. The last line says how many more servers may fail.`

// healthCells returns the cells of the columns HEALTH, CONTACT and LAG. Servers before release 0.7 give no health.
func healthCells(h *clusterpb.Health, lastContactMs uint64) (health, contact, lag string) {
	switch {
	case h == nil:
	case !h.GetResponds():
		health = "silent"
	case h.GetBehind():
		health = "behind"
	default:
		health = "ok"
	}

	if lastContactMs > 0 {
		contact = formatContact(time.Duration(lastContactMs) * time.Millisecond)
	}
	if h.GetLastContactMs() > 0 {
		lag = fmt.Sprint(h.GetLag())
	}
	return health, contact, lag
}

// showHealth prints a table of its own, because the lines of the members have no room for it.
func showHealth(w io.Writer, members []*clusterpb.Member) error {
	if !slices.ContainsFunc(members, func(m *clusterpb.Member) bool { return m.GetHealth() != nil }) {
		return nil
	}

	table := output.NewTable("NAME", "HEALTH", "CONTACT", "LAG")
	for _, m := range members {
		health, contact, lag := healthCells(m.GetHealth(), m.GetHealth().GetLastContactMs())
		table.Row(m.GetNode().GetName(), health, contact, lag)
	}
	if _, err := fmt.Fprintln(w); err != nil {
		return err
	}
	return table.Write(w)
}

func formatContact(d time.Duration) string {
	if d < 10*time.Second {
		return fmt.Sprintf("%dms", d.Milliseconds())
	}
	return d.Round(time.Second).String()
}

// showTolerance says how many more servers may fail, if the server that has answered knows.
func showTolerance(w io.Writer, tolerance *int32, hasLeader bool) error {
	var text string
	switch {
	case tolerance == nil:
		return nil
	case !hasLeader:
		text = clusterpb.ViewMayBeOld + "\nHEALTH says which servers this one reaches."
	case *tolerance <= 0:
		text = "No voting server may fail: the cluster would lose its quorum."
	default:
		text = amount.Count(int(*tolerance), "more voting server") + " may fail."
	}
	_, err := fmt.Fprintf(w, "\n%s\n", text)
	return err
}

package ui

import (
	"fmt"

	"waypoint/internal/amount"
)

// logStatus is a row of the cluster's page: the log history of a server, or one of its log drains.
type logStatus struct {
	Server, Kind, Amount string
	State                state
}

// LogStatus lists the log histories and drains of all servers.
func (p *clusterPage) LogStatus(v *view) (rows []logStatus) {
	for _, s := range p.Servers {
		name := s.Member.GetNode().GetName()
		if h := s.Member.GetLogs().GetHistory(); h != nil {
			kept := "None yet"
			if h.GetOldest() != nil {
				kept = amount.Bytes(h.GetBytes()) + ", the oldest from " + ago(v, h.GetOldest())
			}
			rows = append(rows, logStatus{name, "History", kept, logState(h.GetError(), h.GetLostLines())})
		}
		for _, d := range s.Member.GetLogs().GetDrains() {
			sent := fmt.Sprintf("%d sent, %d waiting", d.GetSentLines(), d.GetWaitingLines())
			rows = append(rows, logStatus{name, "Drain " + d.GetName(), sent, logState(d.GetError(), d.GetLostLines())})
		}
	}
	return rows
}

func logState(problem string, lost uint64) state {
	text := amount.Count(lost, "line") + " lost"
	switch {
	case problem != "":
		return failure("Failing, " + text + ": " + firstLine(problem))
	case lost > 0:
		return warning(text)
	}
	return usual("Working")
}

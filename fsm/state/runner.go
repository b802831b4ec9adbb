package state

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"waypoint/api/runnerpb"
)

func runnerTable() *table[*runnerpb.Runner] {
	return &table[*runnerpb.Runner]{
		name: "runners",
		id:   func(k key, r *runnerpb.Runner) key { return k.str(r.GetId()) },
		indexes: []index[*runnerpb.Runner]{
			{name: "node", key: func(k key, r *runnerpb.Runner) key { return k.str(r.GetNodeId()) }},
			{name: "away", key: runnerAway},
		},
	}
}

// runnerAway indexes the runners that are not attached, by the time of their last change of state.
func runnerAway(k key, r *runnerpb.Runner) key {
	if r.GetState() == runnerpb.State_STATE_ATTACHED {
		return nil
	}
	return k.time(r.GetChangedAt())
}

// Runner returns a runner process.
func (tx *Tx) Runner(id string) *runnerpb.Runner {
	return tx.tables.runners.get(tx, key{}.str(id))
}

// Runners lists all runners, attached or not, sorted by name.
func (tx *Tx) Runners() []*runnerpb.Runner {
	list := slices.Collect(tx.tables.runners.ascend(tx, primary, nil))
	slices.SortFunc(list, func(a, b *runnerpb.Runner) int {
		return cmp.Or(strings.Compare(a.GetName(), b.GetName()), strings.Compare(a.GetId(), b.GetId()))
	})
	return list
}

// RunnersOfNode lists the runners whose home is or last was the node.
func (tx *Tx) RunnersOfNode(nodeID string) []*runnerpb.Runner {
	return slices.Collect(tx.tables.runners.ascend(tx, "node", key{}.str(nodeID)))
}

// RunnersAwayBefore lists at most limit runners that have not been attached
// since before the time.
func (tx *Tx) RunnersAwayBefore(t time.Time, limit int) []*runnerpb.Runner {
	return before(tx.tables.runners, tx, "away", t, runnerAway, limit)
}

package inventory

import (
	"cmp"
	"slices"
)

// Shortage says that the apps of some machines would not fit on the others.
type Shortage struct {
	Machines   []string // sorted
	Used, Free uint64   // bytes: of their apps, and on the other machines
}

// MemoryShortage returns the worst shortage after the loss of some machines, as far as their last reports show, or nil.
func MemoryShortage(c *Cluster, failures int) *Shortage {
	var working []*Machine
	var free uint64
	for _, m := range c.Machines {
		if !m.Up() || m.Drained() || m.Row == nil {
			continue
		}
		if m.Row.GetFacts().GetMemoryBytes() == 0 || c.Now.Sub(m.Row.GetReportedAt().AsTime()) > FactsLifetime {
			return nil // This machine may have the room.
		}
		working = append(working, m)
		free += m.Row.GetFacts().GetMemoryAvailableBytes()
	}
	if len(working) <= failures {
		return nil
	}

	// A machine that fails both needs room, and takes its own away.
	cost := func(m *Machine) uint64 {
		return m.Row.GetMovableMemoryBytes() + m.Row.GetFacts().GetMemoryAvailableBytes()
	}
	slices.SortStableFunc(working, func(a, b *Machine) int { return cmp.Compare(cost(b), cost(a)) })
	shortage := &Shortage{Free: free}
	for _, m := range working[:failures] {
		shortage.Machines = append(shortage.Machines, m.Name)
		shortage.Used += m.Row.GetMovableMemoryBytes()
		shortage.Free -= m.Row.GetFacts().GetMemoryAvailableBytes()
	}
	if shortage.Used <= shortage.Free {
		return nil
	}

	slices.Sort(shortage.Machines)
	return shortage
}

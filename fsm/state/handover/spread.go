package handover

import (
	"maps"
	"slices"

	"waypoint/api/copiespb"
)

// Workspace is the volumes of a workspace, with their world.
type Workspace struct {
	World   World
	Volumes []*copiespb.Volume
	Busy    bool // a job or a scheduled run works there, which a move could make fail
}

// Step is the planned move of a group.
type Step struct {
	Group []*copiespb.Volume
	To    string
}

// ChosenWriter returns the machine that a user has chosen for a group, or "". If groups have met for which users have
// chosen different machines, their present home wins.
func ChosenWriter(group []*copiespb.Volume) (chosen string) {
	for _, v := range group {
		name := v.GetChosenWriter()
		if v.Holder(name) != nil && (chosen == "" || name == Home(v)) {
			chosen = name
		}
	}
	return chosen
}

// spareWrites is what the spare machine counts as writing to besides its volumes, which is more than any other does.
const spareWrites = 1 << 20

// Spread returns the moves that bring groups back to the machines that users have chosen, take them off the spare, and
// even out how many volumes of running apps each other machine writes to.
//
// Each move pauses apps. So no group moves twice, and the move that evens out the most comes first.
// Spread does not change its arguments.
func Spread(workspaces []Workspace, memory map[string]Space) []Step {
	s := &spreading{writes: map[string]int{}, memory: map[string]Space{}}
	maps.Copy(s.memory, memory)
	for _, workspace := range workspaces {
		s.add(workspace)
	}
	s.writes[s.spare] += spareWrites

	for _, c := range slices.Clone(s.candidates) {
		if c.isChosen && s.fits(c, c.targets[0]) {
			s.move(c, c.targets[0])
		}
	}
	for {
		c, to := s.best()
		if c == nil {
			return s.steps
		}
		s.move(c, to)
	}
}

// spreading is the cluster as it will be after the steps so far.
type spreading struct {
	writes     map[string]int
	memory     map[string]Space
	spare      string
	candidates []*candidate
	steps      []Step
}

// candidate is a group that could move now.
type candidate struct {
	group    []*copiespb.Volume
	memory   int64
	targets  []string // not empty
	isChosen bool     // a user has chosen the only target
}

// add counts the volumes of a workspace, and notes where its groups could go.
func (s *spreading) add(workspace Workspace) {
	w := workspace.World
	for _, m := range w.Machines {
		if m.Spare {
			s.spare = m.Name
		}
	}

	for _, v := range workspace.Volumes {
		if !w.isNeeded(v) {
			continue
		}
		s.writes[Home(v)]++
		group := w.Group(workspace.Volumes, v)
		if workspace.Busy || w.BeforeVersion6 || len(group) == 0 || group[0] != v {
			continue
		}
		chosen := ChosenWriter(group)
		c := &candidate{group: group, memory: w.memoryOf(group), isChosen: chosen != ""}
		for _, m := range w.Machines {
			isWanted := m.Name != Home(v) && (chosen == "" || chosen == m.Name)
			if isWanted && w.fitsStore(m, group...) && w.Move(cloneAll(group), m.Name) == nil {
				c.targets = append(c.targets, m.Name)
			}
		}
		if len(c.targets) > 0 {
			s.candidates = append(s.candidates, c)
		}
	}
}

func (s *spreading) fits(c *candidate, to string) bool { return s.memory[to].shortfall(c.memory) == 0 }

// best returns the move that lowers the sum of the squares of writes the most, or nil if no move lowers it.
func (s *spreading) best() (best *candidate, to string) {
	bestGain := 0
	for _, c := range s.candidates {
		size := len(c.group)
		for _, target := range c.targets {
			gain := size * (s.writes[Home(c.group[0])] - s.writes[target] - size)
			if gain > bestGain && s.fits(c, target) {
				best, to, bestGain = c, target, gain
			}
		}
	}
	return best, to
}

func (s *spreading) move(c *candidate, to string) {
	from := Home(c.group[0])
	s.writes[from] -= len(c.group)
	s.writes[to] += len(c.group)
	s.memory[from] = s.memory[from].Less(-c.memory)
	s.memory[to] = s.memory[to].Less(c.memory)
	s.candidates = slices.DeleteFunc(s.candidates, func(other *candidate) bool { return other == c })
	s.steps = append(s.steps, Step{Group: c.group, To: to})
}

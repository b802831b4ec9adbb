package drain

import (
	"cmp"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"waypoint/runner/engine"
)

// layout says where the tasks of a service are. The maps count by the ID of a node, and leave out the nodes that are
// down, because nobody knows what runs there.
type layout struct {
	nodes      []string       // the IDs of all nodes, sorted
	staying    map[string]int // tasks that the swarm has not told to end
	unfinished map[string]int // tasks that have not ended
	ready      map[string]int // instances that are ready
}

// newLayout counts the tasks. It leaves the ready instances to the caller.
func newLayout(tasks []swarm.Task, nodes []swarm.Node) layout {
	l := layout{staying: map[string]int{}, unfinished: map[string]int{}, ready: map[string]int{}}
	up := map[string]bool{}
	for _, n := range nodes {
		l.nodes = append(l.nodes, n.ID)
		up[n.ID] = n.Status.State != swarm.NodeStateDown
	}
	slices.Sort(l.nodes)
	for _, t := range tasks {
		if engine.TaskEnded(&t) || !up[t.NodeID] {
			continue
		}
		l.unfinished[t.NodeID]++
		if engine.TaskStays(t) {
			l.staying[t.NodeID]++
		}
	}
	return l
}

// readyBeside returns how many instances are ready on all nodes but one.
func (l layout) readyBeside(node string) (count int) {
	for id, ready := range l.ready {
		if id != node {
			count += ready
		}
	}
	return count
}

// empty returns the nodes on which no task of the service stays.
func (l layout) empty() []string {
	return slices.DeleteFunc(slices.Clone(l.nodes), func(node string) bool { return l.staying[node] > 0 })
}

// toClear returns the nodes that are to have no task after the service has lost its surplus replicas. These are the
// leaving node, the empty nodes, and nodes without a ready instance. The swarm cannot be left to choose, because it
// does not know which instances are ready.
func (l layout) toClear(leaving string, surplus int) []string {
	nodes := l.empty()
	if l.staying[leaving] > 0 {
		nodes = append(nodes, leaving)
		surplus -= l.staying[leaving]
	}
	for _, node := range l.nodes {
		tasks := l.staying[node]
		if node != leaving && tasks > 0 && tasks <= surplus && l.ready[node] == 0 {
			nodes = append(nodes, node)
			surplus -= tasks
		}
	}
	return nodes
}

// move is how a service gives instances to a node.
type move struct {
	count int
	// from is the node that gives up its only instance. If it is empty, the nodes with the most instances give them.
	from string
}

// load is what planMoves knows of a service.
type load struct {
	tasks   map[string]int // by the ID of a node
	movable bool
	zones   map[string]string // by the ID of a node; empty for one without the label
}

// inZoneOf returns how many tasks are in the zone of a node.
func (s load) inZoneOf(node string) (count int) {
	for other, tasks := range s.tasks {
		if s.zones[other] == s.zones[node] {
			count += tasks
		}
	}
	return count
}

// planMoves returns for each service the move that gives a node its share. First each service is spread, until no node
// has two of its instances more than the target. Then single instances move from the busiest nodes, until no node has
// two instances more in all. Each move makes the loads more even, or takes a service to one more zone, and none leaves it
// in fewer. The spare gets no app's only instance.
func planMoves(services []load, target string, isSpare bool) []move {
	moves := make([]move, len(services))
	total := map[string]int{}
	for i, s := range services {
		tasks := maps.Clone(s.tasks)
		for s.movable {
			source := busiest(tasks, func(string) bool { return true })
			if tasks[source] < tasks[target]+2 {
				break
			}
			tasks[source]--
			tasks[target]++
			moves[i].count++
		}
		for node, count := range tasks {
			total[node] += count
		}
	}
	for i, s := range services {
		staysAway := isSpare && sum(s.tasks, slices.Collect(maps.Keys(s.tasks))) == 1
		if !s.movable || moves[i].count > 0 || s.tasks[target] > 0 || staysAway {
			continue
		}

		isNewZone := s.inZoneOf(target) == 0
		addsZone := func(node string) bool { return isNewZone && s.tasks[node] > 0 && s.inZoneOf(node) > 1 }
		keepsZones := func(node string) bool {
			return s.tasks[node] > 0 && (isNewZone || s.zones[node] == s.zones[target] || s.inZoneOf(node) > 1)
		}
		source := cmp.Or(busiest(total, addsZone), busiest(total, keepsZones))
		if source != "" && (addsZone(source) || total[source] >= total[target]+2) {
			moves[i] = move{count: 1, from: source}
			total[source]--
			total[target]++
		}
	}
	return moves
}

// busiest returns the eligible node with the highest count, or "".
func busiest(counts map[string]int, eligible func(node string) bool) (best string) {
	for _, node := range slices.Sorted(maps.Keys(counts)) {
		if eligible(node) && counts[node] > counts[best] {
			best = node
		}
	}
	return best
}

package copies

import (
	"crypto/rand"
	"os"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// writeNoise writes a file of some MiB on the writer a, and waits until both copies have it.
func (c *cluster) writeNoise(name string, mebibytes int) {
	data := make([]byte, mebibytes<<20)
	rand.Read(data)
	must.NoError(c.t, os.WriteFile(c.machine("a").path(name), data, 0o600))
	mark := name + ".done"
	c.post(mark)
	c.await("the copies of "+name, func(*copiespb.Volume) bool {
		return c.machine("b").has(mark, mark) && c.machine("c").has(mark, mark)
	})
}

// keepInSnapshot takes a snapshot that alone has a file of some MiB, whose name is the snapshot's ID.
func (c *cluster) keepInSnapshot(s *copiespb.Snapshot, mebibytes int) {
	id := s.GetId()
	c.writeNoise(id, mebibytes)
	s.App = id
	s.CreatedAt = timestamppb.Now()
	c.do(func(handover.World) { c.volume.Snapshots = append(c.volume.Snapshots, s) })
	c.await("the snapshot "+id, func(v *copiespb.Volume) bool { return v.Snapshot(id).GetRound() != nil })
	must.NoError(c.t, os.Remove(c.machine("a").path(id)))
}

// awaitGone waits until no round on any machine has a file.
func (c *cluster) awaitGone(name string) {
	c.t.Helper()
	hasFile := func(round string) bool {
		_, err := os.Stat(round + "/" + name)
		return err == nil
	}
	wait.For(c.t, 2*patience, "the end of the rounds with "+name, func() bool {
		return !slices.ContainsFunc(c.machines, func(m *machine) bool { return slices.ContainsFunc(m.rounds(), hasFile) })
	})
}

package harness

import "testing"

func TestANodeThatCouldNotStartCanBeKilled(t *testing.T) {
	c := New(t.TempDir(), t.TempDir()) // no binaries
	c.AnyPort = true
	if err := c.StartFirst(t.Context()); err == nil || len(c.Nodes) != 1 {
		t.Fatalf("got %d nodes and the error %v, want one node that has failed", len(c.Nodes), err)
	}
	if c.Nodes[0].Running() {
		t.Fatal("it counts as running")
	}
	c.Nodes[0].Kill()
}

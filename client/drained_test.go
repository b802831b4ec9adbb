package client

import (
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/protocol"
	"waypoint/test/testcert"
)

func TestADrainedNodeIsUsedOnlyIfNoOtherAnswers(t *testing.T) {
	ca := testcert.NewCA(t)
	cert := ca.Issue(t, "server.c1")
	a, b := startNode(t, cert), startNode(t, cert)
	a.set(func() { a.drained = true })

	c := newClient(t, Config{Addrs: []string{a.addr, b.addr}, CA: ca.Pin()})
	if got, err := call(t.Context(), c); err != nil || got != b.addr {
		t.Errorf("answered by %s, %v, want %s", got, err, b.addr)
	}
	b.kill()
	c = newClient(t, Config{Addrs: []string{a.addr, b.addr}, CA: ca.Pin()})
	if got, err := call(t.Context(), c); err != nil || got != a.addr {
		t.Errorf("answered by %s, %v, want the drained node", got, err)
	}
}

// A client that was given only one address learns the others before it needs them.
func TestADrainedNodeNamesTheOthers(t *testing.T) {
	ca := testcert.NewCA(t)
	cert := ca.Issue(t, "server.c1")
	a, b := startNode(t, cert), startNode(t, cert)
	a.set(func() { a.drained, a.servers = true, []string{a.addr, b.addr} })
	c := newClient(t, Config{Addrs: []string{a.addr}, CA: ca.Pin(), Token: "secret"})
	if got, err := call(t.Context(), c); err != nil || got != b.addr {
		t.Errorf("answered by %s, %v, want %s", got, err, b.addr)
	}
}

func TestAClientLeavesItsNodeWhenThatIsDrained(t *testing.T) {
	ca := testcert.NewCA(t)
	cert := ca.Issue(t, "server.c1")
	a, b := startNode(t, cert), startNode(t, cert)
	a.set(func() { a.servers = []string{a.addr, b.addr} })
	b.set(func() { b.servers = a.servers })
	c := newClient(t, Config{Addrs: []string{a.addr, b.addr}, CA: ca.Pin(), Token: "secret"})
	c.tuning.refresh = 20 * time.Millisecond
	if got, err := call(t.Context(), c); err != nil || got != a.addr {
		t.Fatalf("answered by %s, %v, want %s", got, err, a.addr)
	}
	a.set(func() { a.drained = true })
	wait.For(t, 30*time.Second, "the client to leave", func() bool { return c.Current() != a.addr })
	if got, err := call(t.Context(), c); err != nil || got != b.addr {
		t.Errorf("answered by %s, %v, want %s", got, err, b.addr)
	}
	if got := a.header(0, "user-agent"); got[:len(protocol.UserAgent())] != protocol.UserAgent() {
		t.Errorf("it calls itself %q", got)
	}
}

func TestAClientAsksOneNodeWhileAllAreCutOff(t *testing.T) {
	ca := testcert.NewCA(t)
	cert := ca.Issue(t, "server.c1")
	nodes := []*node{startNode(t, cert), startNode(t, cert), startNode(t, cert)}
	var addrs []string
	for _, n := range nodes {
		n.set(func() { n.drained = true })
		addrs = append(addrs, n.addr)
	}
	c := newClient(t, Config{Addrs: addrs, CA: ca.Pin()})
	c.tuning.stagger = time.Hour
	dial := func() (connections int) {
		conn, err := c.dialFirst(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		conn.cc.Close()
		for _, n := range nodes {
			n.set(func() { connections, n.gets = connections+n.gets, 0 })
		}
		return connections
	}

	if first, second := dial(), dial(); first != len(nodes)+1 || second != 1 {
		t.Errorf("it has made %d and then %d connections, want %d and then 1", first, second, len(nodes)+1)
	}
}

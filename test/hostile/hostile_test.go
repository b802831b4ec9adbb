package hostile

import (
	"testing"
)

const (
	methodVersion = "/waypoint.version.Version/Get"
	methodHealth  = "/grpc.health.v1.Health/Watch"
	methodConfig  = "/waypoint.config.Config/Set"
	methodJoin    = "/waypoint.cluster.Cluster/Join"
	methodLogs    = "/waypoint.logs.Logs/Stream"
	methodAttach  = "/waypoint.entrypoint.Entrypoint/Attach"
)

// Each kind of hostile client in turn, against one cluster that regular clients
// use all the time.
func TestHostileClients(t *testing.T) {
	n := startNodes(t)
	app := n.deployIn("shop")
	regular := n.watch()
	defer func() {
		regular.stop()
		regular.all.Wait()
	}()
	// These take longest: they are looked at when all others are over.
	endless := n.beginEndless()
	before := n.settled()
	t.Logf("the nodes hold %d goroutines, %d files, %d MiB", before.Goroutines, before.Files, before.Memory>>20)

	run := func(name string, misbehave func(*testing.T, *nodes)) {
		t.Run(name, func(t *testing.T) {
			misbehave(t, n)
			regular.check(t)
		})
	}
	run("connections that send nothing", idle)
	run("other protocols", otherProtocols)
	run("garbage on the gossip port", gossipGarbage)
	run("oversized messages", oversized)
	run("malformed calls", malformed)
	run("replayed requests", replayed)
	run("streams that are opened and reset", rapidReset)
	run("calls that are opened and never sent", openedOnly)
	run("floods of control frames", controlFloods)
	run("endless headers", endlessHeaders)
	run("readers that do not read", app.slowReaders)
	run("clients of the HTTPS port", healthClients)
	n.calm(t, before)

	// Clients with a valid token take as much as they can. What they store stays.
	run("false instances that write", falseLogs)
	run("instances that do not read", unreadConfig)
	run("every kind of token", everyHolder)
	run("many open calls", openCalls)
	run("large variables", fillState)

	run("connections that never finish", func(t *testing.T, _ *nodes) { endless.check(t) })
}

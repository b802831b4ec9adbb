// Package edge is a node's URL service: it accepts HTTP requests for the hostnames of
// apps and passes them on to ready instances, whichever nodes the instances are attached to. Where
// requests go follows from the replicated state, so any node serves any app. An answer to a request that may have
// written to a volume with copies waits until a second machine has the write. Ports does the same for the connections
// at the TCP ports of apps.
//
// It must not know how instances are reached, gRPC, or Raft.
//
// A request goes to the less busy of two random instances. An instance that needs no tunnel is preferred until it is
// much slower or busier than the others. Where the cluster is about to have an instance again, as during a takeover or
// an atomic update, requests wait for a limited time instead of failing. A request that an app may have received is
// repeated only if it is idempotent. A read is also repeated if a takeover may have lost what it has written.
//
// An app that has a standing queue gets only as many requests as it can serve: see package overload. The bodies of slow
// clients wait in the edge's memory, and not in the app's workers.
//
// Any message on a WebSocket may confirm a write. So sockets survive a planned move of a volume, but end at the app's
// next message after a takeover, a restore or a crash of the writer, which may have lost that write.
//
// # A request at an app's URL
//
//  1. On any node, Edge.serve takes the request, and Edge.route finds the host's ready instances in the state.
//     exchange.admit applies the host's redirect and paths, and the app's rules.
//  2. exchange.RoundTrip chooses an instance. If the node has no idle connection to that instance,
//     rpc/session/tunnel.Tunnels.Connect sends the instance a ticket through its home node.
//  3. In the instance, entrypoint/tunnel.Tunnels.Open dials the app and the node that asked, and joins the two
//     connections. If the instance cannot reach that node, the home node relays the connection.
//  4. An instance in the node's own network namespace needs no tunnel. It tells rpc/session/tunnel.Tunnels.RunDirect
//     the app's port, and the node dials that port. Nor does a container on the node's machine: it dials the app, and
//     hands that connection to rpc/session/tunnel.Tunnels.RunHandoff.
//  5. exchange.sendHTTP1 writes the request and reads the answer in one goroutine. The connection then returns to
//     the pool.
package edge

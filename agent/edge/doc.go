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
// repeated only if it is idempotent.
//
// Any message on a WebSocket may confirm a write. So sockets survive a planned move of a volume, but end at the app's
// next message after a takeover, a restore or a crash of the writer, which may have lost that write.
package edge

// Package hostile tests the cluster against clients that misbehave: they send
// nothing, too much, too slowly, or garbage, over many connections. Meanwhile each
// call of a regular client must succeed within a limit and the nodes' memory must
// stay within a bound; afterwards no resources may be left in use. The nodes run in
// a process of their own, so that their resources can be measured.
//
// docs/reference/limits.md has the limits that users can meet. Beyond those, a join request with an
// unknown token writes nothing, unknown fields of requests are dropped, invalid gossip logs 20
// lines and then one every 3 s, the HTTPS port serves one request at a time on a connection,
// and /readyz asks the leader at most once a second.
package hostile

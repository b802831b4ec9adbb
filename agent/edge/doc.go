// Package edge is a node's URL service: it accepts HTTP requests for the hostnames of
// apps and passes them on to ready instances, whichever nodes the instances are attached to. Where
// requests go follows from the replicated state, so any node serves any app. An answer to a request that may have
// written to a volume with copies waits until a second machine has the write. Ports does the same for the connections
// at the TCP ports of apps.
//
// It must not know how instances are reached, gRPC, or Raft.
//
// # Routing
//
// For each request, the server picks two ready instances at random, and sends the request to the less busy one. If the
// instances are overloaded, requests wait in line.
//
// A server prefers an instance that it reaches without a tunnel, on its own machine. It sends requests elsewhere while
// that instance takes twice as long to answer as another one, or has 256 more requests in flight. To compare the times,
// it sends the others a few requests while its own instance is in use.
//
//   - No instance is ready: Up to 1,000 requests for each app wait for an instance, for up to 30 s. Further requests,
//     and requests that have waited that long, get status 503.
//   - Connecting to an instance fails or takes 2 s: The server tries another instance.
//   - An instance is lost after the request was sent: The server repeats the request only if that is safe: the request
//     must have an idempotent method or the header "Idempotency-Key", and a body of at most 64 KiB.
//   - An instance is lost after its response has begun: The response breaks off.
//   - The workspace has volumes with copies: Answers that can confirm a write, and WebSocket messages, wait until a
//     second machine has what the app has written.
//   - Such a volume changes its machine: All requests of the workspace wait, for up to 30 s from the start of the
//     change.
//   - The server is stopping: Its health check "/readyz" fails at once. The server accepts requests for up to 3 s more,
//     and finishes them.
//   - The server is starting: Connections wait until the server has caught up with the cluster's state. If that takes
//     over 30 s, as it does without a quorum, the server begins to serve the hosts that it knew before. A request for
//     any other host waits 30 s and then gets status 503.
//
// # WebSockets and copies
//
// Messages that arrive during one wait share the next one. If no copy confirms, the connection ends without them.
//
// During a planned move, the messages of an app that keeps running wait, and its WebSockets stay open. After a
// takeover, a restore or a crash of the writer, each WebSocket of the workspace ends at the app's next message, which
// might confirm a write that is lost. Clients must connect again.
//
// # Headers and proxies
//
// The "Host" header is the one that the visitor has sent, and "X-Forwarded-For" has the visitor's address. Because
// visitors could forge them, the server removes the incoming headers "X-Forwarded-*", "Forwarded" and "X-Real-IP",
// unless the request comes from a trusted proxy. It always removes other spellings of them, such as "X_Real_IP", which
// PHP and Python read as the same header.
//
// Apps never receive Waypoint's own cookies. Nor do they receive requests for "/.well-known/waypoint/server" or for
// paths below "/.well-known/waypoint/webhook/".
//
// Some proxies, such as nginx by default, name no host in their TLS handshake. They get the certificate for the
// cluster's domain. If there is no such certificate, they get the certificate that expires last.
package edge

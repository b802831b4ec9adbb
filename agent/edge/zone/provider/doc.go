// Package provider keeps the addresses of the servers that are up, and the answers to ACME's challenges, at the
// user's DNS provider. It is a task of the leader.
//
// It must not know the hostnames of apps: only the server's configuration says which names it changes, so no token
// of the cluster can take over another name in the user's zone.
//
// # Records
//
//   - "example.com": A and AAAA, with the "public_addr" of each server that is up and not drained.
//   - "_waypoint.example.com", or "_waypoint-wildcard.apps.example.com" for a wildcard: TXT, which mark the addresses
//     that belong to this cluster.
//   - "_acme-challenge.example.com": TXT, while a certificate is being ordered.
//
// # What the leader changes
//
//   - It removes only the addresses of its servers, and those that it has marked, such as that of a replaced machine.
//   - It leaves a name alone that has a CNAME record, or only addresses of others.
//   - It adds before it removes, and never removes the last A record or the last AAAA record of a name.
//   - The records of a name stay when you take the name out of "dns_names".
//
// The leader acts as soon as a server changes, and compares the records every 2 minutes. Resolvers hand out a removed
// address until its TTL has passed, so a drain waits 75 s instead of 12 s. Without a quorum there is no leader, and the
// records stay as they are.
package provider

// Package provider keeps the addresses of the servers that are up, and the answers to ACME's challenges, at the
// user's DNS provider. It is a task of the leader.
//
// It must not know the hostnames of apps: only the server's configuration says which names it changes, so no token
// of the cluster can take over another name in the user's zone.
//
// Without a quorum there is no leader, so the records stay as they are. So do the records of a name that has been taken
// out of the configuration.
package provider

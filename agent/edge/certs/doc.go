// Package certs orders certificates for the hosts of apps from an ACME server, as a task
// of the leader, and renews them. Any node answers the server's challenges, because they
// are part of the state.
//
// It must not know how commands reach the cluster, nor how certificates are used.
package certs

// Package certs orders certificates for the hosts of apps from an ACME server, as a task
// of the leader, and renews them. Any node answers the server's challenges, because they
// are part of the state.
//
// It must not know how commands reach the cluster, nor how certificates are used.
//
// # Failures and renewals
//
// If the order of the wildcard certificate fails three times, each app gets a certificate of its own until that order
// succeeds. While an earlier wildcard certificate has more than a tenth of its lifetime left, the apps keep using it.
//
// A certificate is renewed when a third of its lifetime is left. If the ACME server suggests a time for the renewal
// (RFC 9773), the cluster uses that time instead. However, it never waits until less than a sixth of the lifetime is
// left.
//
// When you change "-acme", for example from a staging server to production, the cluster orders all certificates again.
// Each old certificate stays in use until its successor has arrived.
package certs

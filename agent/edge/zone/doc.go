// Package zone is the authoritative name server of the cluster's domain. The names of apps lead
// to the servers whose URL service answers. All answers follow from the replicated state.
//
// It must not know Raft, nor how the state learns who answers, and it never sends a query.
package zone

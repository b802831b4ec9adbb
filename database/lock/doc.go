// Package lock is the store in which the members of a database elect their primary: the part of etcd's v3
// JSON API that Patroni uses, served by every node on its HTTPS port. A database's token reaches one
// namespace, which has its own keys, leases and revisions.
//
// Keys, leases and the newest changes are in the replicated state. When a lease expires is only in the
// leader's memory ([Leases]). Each answer is linearizable.
//
// While there is no leader, a call is held instead of refused. The call is answered as soon as there is a leader, and
// otherwise Patroni's own timeout moves it to the next server: Patroni 3 would repeat a refused call at the
// same server, even if that server is cut off from the others. Patroni demotes a primary after an error that it does
// not know, so each temporary failure has code 14, Unavailable.
//
// The package must not know what the keys mean, nor how commands reach the leader.
//
// A transaction of Patroni passes through Server.txn and fsm.lockTxn, and Server.watch then reports the change.
// Leases.Renew renews a lease, and Leases.Run lets it expire. Both run on the leader, and renewals do not go through
// Raft.
//
// Leases ensures that a lease lasts at least its TTL, counted from when the last confirmed renewal was sent.
package lock

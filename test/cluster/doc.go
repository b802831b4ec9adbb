// Package cluster runs real agents in one process and checks what they promise
// together: access, sessions that move between nodes, recovery, what works without
// a quorum. It holds tests only.
package cluster

// Package sim simulates the control plane, so that its features meet.
//
// The state machine, the plans of the leader and the plans of restores are the real ones. Runners, machine services,
// apps and a user are models, which send the commands that the real ones send. A seed decides what the user does, who
// takes the next step, and what fails. After each step, the simulation checks its invariants. At the end the faults
// stop, and the cluster must come to rest.
//
// Only one model runs at a time, the clock is that of testing/synctest, and crypto/rand follows the seed. So a seed
// repeats its run exactly:
//
//	go test ./test/sim -run=TestSeeds -seed=17
//
// It must not decide anything that the state machine or the leader decides. It leaves out Raft, the network, plain
// volumes, instances, and the members of databases.
package sim

// Package sim simulates the control plane, so that its features meet.
//
// The state machine, the plans of the leader and the plans of restores are the real ones. Runners, machine services,
// apps and a user are models, which send the commands that the real ones send. A seed decides what the user does, who
// takes the next step, and what fails. In each run the user types ten overlapping commands, while machines lose power
// or fail in part, runners crash, tools fail and leaders change. Each third run has five machines, of which two also lose
// power at once, or are cut off together; -machines=5 gives all runs that many. After each step, the simulation checks these
// invariants:
//
//   - No acknowledged write or upload is lost unless a command has given it up, and a revert leaves nothing of its update.
//   - No app runs on half a site, and no backup has half a site.
//   - A restore can be undone for a week, and the cluster destroys no database that an app or such a backup needs.
//   - The plan of a restore to a random time has no write that an earlier restore had discarded by then. It leaves out no
//     point of the journal that fits, also for a site that was destroyed.
//   - The undo of a restore has all confirmed writes, and the status promises no later data than the bucket has.
//   - A held workspace has a job, one job at a time changes a workspace, and a drain lets such a job finish.
//   - Former leaders and attempts change nothing, a repeated request has its first result, and the twin agrees.
//
// Then the faults end, and the user repeats the interrupted commands. No hold, drain, job or spare may remain, and the
// backups must go on, also without a bucket. The test also fails if some command, job or fault succeeds in no run.
//
// Only one model runs at a time, the clock is that of testing/synctest, and crypto/rand follows the seed. So a seed
// repeats its run exactly:
//
//	go test ./test/sim -run=TestSeeds -seed=17
//
// With -v -trace, that command prints the steps even if the run passes. Without flags, the test runs the fixed seeds of
// "make test". "make faults" runs 10,000 new seeds, and new seeds for the model of handovers in fsm/state/handover.
// This command runs many seeds, about 2,000 a minute:
//
//	go test ./test/sim -run=TestSeeds -seed=1 -seeds=10000 -timeout=1h
//
// It must not decide anything that the state machine or the leader decides. It leaves out Raft, the network, plain
// volumes, instances, and the members of databases, and cannot show a fault in the runner's own code.
package sim

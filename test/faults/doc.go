// Package faults runs real nodes under load and disturbs them in every way that
// a test can: each process in a host with a network of its own (test/faults/network),
// a seeded choice of faults, two at a time as well, and workloads whose histories
// are verified (test/faults/check, test/faults/load). A short run belongs to
// "make ci"; the long ones have the build tag "faults", and "make faults" runs
// them. docs/contributing/tests.md describes them for users.
//
// # Testing the checkers
//
// To show that the checkers find real bugs, each of these build tags puts one bug into the product:
//
//   - With break_dedupe, a request that a client repeats is applied again.
//   - With break_readindex, a node answers reads without confirming that its state is current.
//   - With break_fencing, an outdated attempt of a job can complete the job.
//   - With break_fsync, the log store "wal" does not sync its writes.
//   - With break_waiting, a response does not wait until a volume's copy has the write.
//
// FAULTS_TAGS builds the nodes with such a tag. These runs must fail:
//
//	FAULTS_TAGS=break_readindex make faults SEED=3 FAULTS=stop,partition DURATION=40s
//	FAULTS_TAGS=break_fsync make faults SEED=3 FAULTS='power cut' DURATION=40s
//	FAULTS_TAGS=break_waiting make test-power-cut
package faults

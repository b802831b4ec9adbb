// Package entrypoint holds the tests of what waypoint-entrypoint promises. They
// build the binary as a release does and run it as a process: under networks,
// servers and tokens that fail it, as PID 1, without privileges.
//
// It must not know how the entrypoint keeps its promises: what these tests see
// is what a container would. They need Linux, root, and the commands that
// scripts/setup installs.
//
// The promises are in docs/reference/entrypoint.md; with -v a test prints a line for each case.
// TestFailOpen covers the start, TestSignals and TestExitStatuses the end, the TestInit tests
// orphans, surroundings and blocked output, and TestSecretsAreHidden the token. Configuration,
// restarts, logs, terminals and exec are tested in waypoint/entrypoint, and workers behind
// shells and the stop signals of images in test/e2e.
package entrypoint

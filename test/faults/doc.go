// Package faults runs real nodes under load and disturbs them in every way that
// a test can: each process in a host with a network of its own (test/faults/network),
// a seeded choice of faults, two at a time as well, and workloads whose histories
// are verified (test/faults/check, test/faults/load). A short run belongs to
// "make ci"; the long ones have the build tag "faults", and "make faults" runs
// them. docs/contributing/tests.md describes them for users.
package faults

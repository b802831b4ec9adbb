// Package restore tests that the files and rows of a workspace come back: from a backup, from a checkpoint, and from
// the bucket that an earlier release has written. Each test has one machine, with the built programs, a Docker engine,
// PostgreSQL and restic. A long test restores through the web UI, in Chromium. Package hosts tests the same on several
// machines, and with faults.
package restore

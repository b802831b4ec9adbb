// Package sandbox runs the commands of confined jobs in containers. Such a container has the job's files and, read-only,
// the machine's programs. It has no capabilities, and nothing else of the machine or of the runner's user.
// The package also gives the commands and builds of all jobs a lower priority than apps.
//
// The package must not know why a job is confined, nor what a command is for.
package sandbox

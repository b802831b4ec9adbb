// Package databases creates, changes, restores, replaces and destroys databases in the Docker engine of a runner, or in
// its swarm, and keeps apps from leaving their data. Each step is recorded before it is taken and can be repeated, so
// the next job finishes what a lost job has begun.
//
// Once a database runs, nothing here is needed: its members fail over, and the servers make its backups.
// The package must not know jobs beyond their fence, nor what distinguishes engines.
package databases

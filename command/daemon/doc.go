// Package daemon has the commands that run a server, a runner or a machine service until it is stopped, and those that
// prepare a server's start: they check configuration files, create a join token, or repair the data directory of a
// stopped server. It exports only their constructors, for the table in package command.
//
// The package reads the settings from flags, the environment and files, handles signals, and reports to systemd. It
// must not know how these processes work: it passes the settings to package agent, runner or machine, and waits.
package daemon

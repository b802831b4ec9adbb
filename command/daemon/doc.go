// Package daemon has the commands that run a server or a runner until it is stopped, and those that prepare a server's
// start: they check configuration files, create a join token, or repair the data directory of a stopped server. It
// exports only their constructors, for the table in package command.
//
// The package reads the settings from flags, the environment and files, handles signals, and reports to systemd. It
// must not know how a server or a runner works: it passes the settings to package agent or runner, and waits.
package daemon

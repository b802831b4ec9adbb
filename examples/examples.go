// Package examples gives programs the files of the folder systemd, with which Waypoint is installed. It must not have
// any logic.
package examples

import "embed"

// Systemd has the folder "systemd": the units, their users and the configuration files.
//
//go:embed systemd
var Systemd embed.FS

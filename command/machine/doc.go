// Package machine has the commands that set up and look after whole machines: "waypoint machine" and its subcommands.
//
// It must not know the commands for projects and apps.
package machine

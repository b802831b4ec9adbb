// Package operator has the commands with which operators look after a cluster: "waypoint operator ..." and
// "waypoint token ...". It exports only their constructors, for the table in package command.
//
// Most of these commands call the API like any other client. A few instead need a server's data directory, because
// they do more than any token allows, and two only read a snapshot file. None of them may know about project files.
package operator

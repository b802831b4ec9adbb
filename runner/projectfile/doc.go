// Package projectfile reads project files: it finds waypoint.hcl, parses it, evaluates it
// for one workspace and reports errors with their position.
//
// It must not know the cluster, the network or any plugin: each plugin decodes its own
// "use" block (Use.Decode).
package projectfile

// Package projectfile reads project files: it finds waypoint.hcl, decodes its blocks for one workspace, and reports
// mistakes with their positions. Package eval evaluates the expressions, and package compose translates the files of
// Docker Compose into a project file.
//
// It must not know the cluster, the network or any plugin: each plugin decodes its own "use" block (Use.Decode).
package projectfile

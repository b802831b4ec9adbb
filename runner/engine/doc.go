// Package engine talks to the Docker engine that the Docker CLI would use, and to its swarm. It has what the platform,
// the builders, databases and backups of volumes all need: the connection, images, networks, volumes, containers and
// services, and the names and labels by which Waypoint finds them again. It hides the differences between releases of
// Docker, between its image stores, and to Podman.
//
// The package does not know project files, nor how a deployment, a database or a backup is made. Its tests that need
// a real engine are in package docker, so that all such tests share one engine.
package engine

// Package compose translates the files of Docker Compose to a project file. The library compose-go reads and merges
// the files. The values of variables stay out of the translation, which refers to variables of its own instead.
// Each line of the translation has an origin in the Compose files, at which its mistakes are reported.
//
// It must not evaluate project files, nor read the environment of its process.
//
// The templates of Coolify and Dokploy are dialects of Compose, and go through the same translation. Their generated
// values and URLs are not known before a deployment, so they cannot be part of a port, a path, or the name of a network
// or volume.
package compose

// Package pack is the builder "pack": it makes a container image of an app's sources with Cloud Native
// Buildpacks, without a Dockerfile.
//
// In the terms of the Buildpacks specification, this package is a platform. The builder's creator runs in a container
// that has neither privileges, nor the engine's socket, nor logins. It writes an OCI layout, which this
// package loads into the engine. The package must not know how images are pushed or run.
//
// The export to an OCI layout is an experimental feature of the lifecycle. Image extensions, .cnb files and the
// dependencies in package.toml are not implemented.
package pack

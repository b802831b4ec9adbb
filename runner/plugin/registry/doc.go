// Package registry is about images in registries: the registry "docker" pushes images, and the
// builders "docker-pull" and "docker-ref" use those that exist. It talks to registries itself, and
// to an engine only about images that are there, and about its mirrors and insecure registries.
//
// It must not know how images are built or run.
package registry

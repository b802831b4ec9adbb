// Package registry has the plugins that deal with images in registries. The registry plugin "docker" pushes images, and
// the builders "docker-pull" and "docker-ref" use images that exist. The package talks to registries itself. It asks a
// Docker engine only for the images that the engine has, and for its mirrors and insecure registries.
//
// It must not know how images are built or run.
package registry

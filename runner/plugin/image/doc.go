// Package image makes container images without an engine: it adds the entrypoint to those
// that exist, and makes others from files. Layers that exist are neither read nor changed.
//
// It must not know where images are built, stored or run.
package image

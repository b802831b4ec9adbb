// Package tags decides which build of an image's tag a workspace runs, and recognizes the databases in images. It must
// not know jobs or project files, and calls no server.
//
// # Pulls
//
// The question comes after the builds, and before any app or database changes. The job ends as canceled, and a yes
// starts a second one, which builds again. There is no question with "-auto-approve", "-json" or "-detach", with the
// variable "CI", or if the input or the output is no terminal.
//
// If a pull of "docker-ref" fails, the app keeps the build that it has pulled before. If there is none, or if you have
// made an image with that name in the engine, it gets the engine's image. In a swarm, all machines run the same build.
//
// Only the platform "docker" notices that a tag has moved, and only without a "registry" block. On other platforms, a
// policy needs "docker-pull" or such a block. A build that is kept is not pushed again.
//
// When the tag has moved to a new image, the engine removes the image that had the tag before, but only if the registry
// still has that image.
package tags

// Package tags decides which build of an image's tag a workspace runs, and recognizes the databases in images. It must
// not know jobs or project files, and calls no server.
package tags

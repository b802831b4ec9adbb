// Package netns lets the machine service act in the network of a container. It needs Linux and CAP_SYS_ADMIN.
//
// It must not know what is done there.
package netns

// Package netns gives tests network namespaces, in which they open sockets and run commands.
//
// It must not know what is tested there.
package netns

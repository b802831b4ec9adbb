// Package previews opens, changes and merges pull requests in a real Gitea, and checks what three servers, a runner and
// a Docker engine make of them.
//
// The tests have the build tag "previews", and "make test-previews" runs them.
package previews

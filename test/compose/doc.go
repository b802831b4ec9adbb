// Package compose runs the same Compose files with Docker Compose and with Waypoint, on one engine, and checks that
// their services behave in the same way.
//
// The tests have the build tag "compose", and "make test-compose" runs them.
package compose

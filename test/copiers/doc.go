// Package copiers sends one awkward tree through all code that copies the files of volumes. It has only tests, and must
// not know clusters.
package copiers

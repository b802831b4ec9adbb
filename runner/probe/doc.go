// Package probe chooses the paths by which rehearsals and atomic updates compare two versions, requests them from
// instances, and compares the statuses. It must not know jobs, and opens no network connection of its own.
package probe

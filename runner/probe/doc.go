// Package probe chooses the paths by which rehearsals and atomic updates compare two versions, requests them from
// instances, and judges the answers. It must not know jobs, and opens no network connection of its own.
package probe

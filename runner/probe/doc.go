// Package probe chooses the paths by which rehearsals and atomic updates compare two versions, requests them from
// instances, and compares the statuses. It must not know jobs, and opens no network connection of its own.
//
// # Paths
//
// The paths are each app's own URL, and the most frequent recent GET requests without cookies or credentials: 50 in
// all, without their queries. Scripts, styles, and paths that seem to have a token or a mail address are left out.
// Statuses do not show deleted rows or files.
//
// A worse status is tried again for 20 s. An app that answers 502, 503, 504 or nothing, or fails its "HEALTHCHECK", may
// still be migrating. If a change is intended, such as a page that is gone, add "-skip-checks".
//
// An app that calls another one at its public URL waits during the hold. So if an app's settings name such a URL, and
// its paths take more than 8 s together, the update warns and does not compare them.
package probe

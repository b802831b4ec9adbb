// Package registry has the plugins that deal with images in registries. The registry plugin "docker" pushes images, and
// the builders "docker-pull" and "docker-ref" use images that exist. The package talks to registries itself. It asks a
// Docker engine only for the images that the engine has, and for its mirrors and insecure registries.
//
// It must not know how images are built or run.
//
// # Newer versions
//
// A later release has a higher tag that differs only in its numbers and hashes. So "3.2.0-ls240" follows "3.1.4-ls201",
// and a later date follows "RELEASE.2025-01-20T14-49-07Z". Your variant, such as "-pg16", is preferred. If there is no
// such tag, a higher one counts that has gained or lost a "v" or a number, or has no suffix. Code names such as
// "bookworm" are not compared.
//
// A tag is left out if it has no image for the runner's platform, or if its image is over a year older than that of
// your tag. Docker Hub counts reading such a date as a pull, so later checks do not read the date of a listed version
// again.
//
// A check reads up to 2,000 pages of a repository's tags, within 5 minutes. GitHub's registry lists the oldest tags
// first. After 10 pages there, the check skips to your tag, and so misses a higher version that was published before
// yours.
package registry

package version

// Releases is the table of all releases, oldest first; the last row is this
// build. A row, once released, is never changed. A new row must overlap the
// one before it in every protocol: otherwise no component could be upgraded
// while the others still run.
//
// API and Node span the previous release's version and this release's. A release
// that adds a method or a field to the API raises that version. Entrypoint begins
// at 1, because images are rebuilt rarely.
func Releases() []ReleaseRow {
	return append([]ReleaseRow{
		{
			Name:       "0.1",
			API:        Span{1, 1},
			Entrypoint: Span{1, 1},
			Node:       Span{1, 2},
			Changes: "The first version of each protocol. With node version 2, a deleted variable's " +
				"version numbers are not reused, jobs and projects have size limits, old builds, deployments and " +
				"releases are forgotten, and snapshots can be restored into a running cluster.",
		},
		{
			Name:       "0.2",
			API:        Span{1, 1},
			Entrypoint: Span{1, 1},
			Node:       Span{1, 4},
			Changes: "With node version 3, Docker volumes belong to a project, and a deployment is undone " +
				"if its runner is lost. With version 4, projects have databases, backups of volumes and schedules, " +
				"servers answer DNS and send notifications, each record names its author, " +
				"and URLs have redirects, paths, rules and maintenance.",
		},
		{
			Name:       "0.3",
			API:        Span{1, 1},
			Entrypoint: Span{1, 1},
			Node:       Span{1, 5},
			Changes: "With node version 5, a restored database can take the place of another, " +
				"volumes carry an identity, the cluster knows its machines and drains them, and " +
				"a new project inherits nothing from a destroyed project of the same name.",
		},
		{
			Name:       "0.4",
			API:        Span{1, 1},
			Entrypoint: Span{1, 1},
			Node:       Span{1, 6},
			Changes: "With node version 6, damaged copies of volumes are rebuilt, " +
				"and a site chooses which of its answers wait for a copy.",
		},
		{
			Name:       "0.5",
			API:        Span{1, 1},
			Entrypoint: Span{1, 1},
			Node:       Span{1, 7},
			Changes: "With node version 7, the bucket gets a journal. Uploads, backups and drains wait or are refused " +
				"while a workspace is updated, restored or imported.",
		},
		{
			Name:       "0.6",
			API:        Span{1, 1},
			Entrypoint: Span{1, 1},
			Node:       Span{1, 8},
			Changes:    "With node version 8, restores record where they have gone, and the restored copy of a workspace is offline.",
		},
		{
			Name:       "0.7",
			API:        Span{1, 1},
			Entrypoint: Span{1, 1},
			Node:       Span{1, 9},
			Changes:    "With node version 9, a join token can have several uses, and impaired machines are drained.",
		},
		{
			Name:       "0.8",
			API:        Span{1, 2},
			Entrypoint: Span{1, 1},
			Node:       Span{9, 10},
			Changes: "With node version 10, jobs need consent before they lose data, copies of a site begin offline " +
				"and behind the login, the swarm's leader is kept as a spare, and the data of five servers survives any two. " +
				"API version 2 has the requests for that.",
		},
	}, linkedReleases()...)
}

package agent

import (
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"waypoint/agent/archiver"
	"waypoint/api/clusterpb"
	"waypoint/fsm/state"
	"waypoint/fsm/state/archive"
	"waypoint/version"
)

// How often a node saves a snapshot archive by itself, and how many archives it keeps. The
// defaults cover a long weekend.
const (
	DefaultArchiveEvery = time.Hour
	DefaultArchiveKeep  = 72
)

// newArchiver makes the part that saves snapshot archives.
func (a *Agent) newArchiver(settings archiver.Settings, store *state.Store) *archiver.Archiver {
	c := a.cluster
	return archiver.New(archiver.Config{
		Settings:    settings,
		ClusterID:   c.Identity.ClusterID,
		NodeName:    c.Self.GetName(),
		Ready:       a.Ready(),
		ReadBarrier: c.Consensus.ReadBarrier,
		Now:         c.Consensus.Clock.Now,
		Logger:      a.logger.Named("archiver"),
		Write:       func(w io.Writer) error { return a.writeArchive(w, store) },
		Position: func() (index, nodes int) {
			all := store.Read().Nodes()
			index = slices.IndexFunc(all, func(n *clusterpb.Node) bool { return n.GetId() == c.Self.GetId() })
			// This node is not in the list if it has been removed from the cluster.
			return max(index, 0), max(len(all), 1)
		},
	})
}

// writeArchive writes an archive of this node's state.
func (a *Agent) writeArchive(w io.Writer, store *state.Store) error {
	return archive.Write(w, store.Snapshot(), a.cluster.Consensus.Replica.Raft.CurrentTerm(), version.Build())
}

// archiveMistakes calls wrong for each mistake in the settings of archives.
func (c Config) archiveMistakes(wrong func(flag, value, problem string)) {
	s := c.Archives
	if s.Dir == "" {
		if s.Command != "" {
			wrong("archive-command", s.Command, "it needs archives: set -archive-dir too")
		}
		return
	}
	relative, err := filepath.Rel(c.DataDir, s.Dir)
	insideDataDir := err == nil && relative != ".." && !strings.HasPrefix(relative, "../")
	if insideDataDir {
		wrong("archive-dir", s.Dir, "the archives would be lost with the data directory: use one outside of it")
	}
	if s.Every < time.Minute {
		wrong("archive-every", s.Every.String(), "use at least 1m")
	}
	if s.Keep == 0 {
		wrong("archive-keep", "0", "use at least 1")
	}
}

package daemon

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/posener/complete"

	"waypoint/agent"
	"waypoint/cluster"
	"waypoint/command/cli"
	"waypoint/command/output"
)

const serverMigrateLogHelp = `A node stores its Raft log in "wal" (append-only files, the default) or in "bolt"
(one file). This command copies the log of a stopped node to the other store and verifies the copy before it
deletes the old log. The node's identity, term, vote and snapshots do not change.

You can interrupt the command at any time; a crash is safe too. The node then starts with the old log or the new
one, and you can run the command again. Migrate one node at a time, so that the cluster keeps its quorum.`

// migrateOutput is the output of "server migrate-log -json".
type migrateOutput struct {
	DataDir string `json:"dataDir"`
	From    string `json:"from"`
	To      string `json:"to"`
	Entries uint64 `json:"entries"`
	Moved   bool   `json:"moved"`
}

// ServerMigrateLogCommand returns the command "server migrate-log".
func ServerMigrateLogCommand() *cli.Command {
	f := cli.NewFlags()
	var dataDir, to string
	var asJSON bool
	f.String(&dataDir, "data-dir", "", complete.PredictDirs("*"),
		"data directory (`dir`) of the node, which must be stopped")
	f.String(&to, "to", "", complete.PredictSet(agent.LogStores()...),
		"the new log `store`: "+strings.Join(agent.LogStores(), " or "))
	cli.JSONFlag(f, &asJSON)
	log := cli.LogFlags(f, "warn")
	return &cli.Command{
		Synopsis: "Move a stopped node's log to another store",
		Help:     serverMigrateLogHelp,
		Examples: `waypoint server migrate-log -data-dir=/var/lib/waypoint -to=wal`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			if dataDir == "" {
				return cli.Usagef("-data-dir is missing: the data directory of a stopped node")
			}
			if !slices.Contains(agent.LogStores(), to) {
				return cli.Usagef("-to=%s: use one of %q", to, agent.LogStores())
			}
			logger, err := log.Logger(env, "waypoint")
			if err != nil {
				return err
			}
			path := env.Path(dataDir)
			if err := env.AdoptOwner(path); err != nil {
				return err
			}
			m, err := cluster.MigrateLog(ctx, path, to, copyProgress(env), logger)
			if err != nil {
				return fmt.Errorf("migrate log: %w", err)
			}
			if asJSON {
				return output.Value(env.Stdout, migrateOutput{
					DataDir: path,
					From:    m.From,
					To:      m.To,
					Entries: m.Entries,
					Moved:   m.From != m.To,
				})
			}
			if m.From == m.To {
				_, err = fmt.Fprintf(env.Stdout, "%s already stores its log in %s.\n", path, m.To)
			} else {
				_, err = fmt.Fprintf(env.Stdout, "Migrated the log of %s from %s to %s (entries: %d).\n",
					path, m.From, m.To, m.Entries)
			}
			return err
		},
	}
}

// copyProgress reports the progress of a long copy, at most once a second.
func copyProgress(env *cli.Env) func(done, entries uint64) {
	last := env.Now()
	return func(done, entries uint64) {
		if now := env.Now(); now.Sub(last) >= time.Second {
			last = now
			fmt.Fprintf(env.Stderr, "Copied %d of %d entries.\n", done, entries)
		}
	}
}

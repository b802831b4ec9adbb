package daemon

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/posener/complete"

	"waypoint/agent"
	"waypoint/cluster"
	"waypoint/command/cli"
	"waypoint/command/output"
)

const serverRecoverHelp = `Use it if most servers are lost permanently: the others then cannot elect a leader, and
refuse all writes. The command shows what the stopped node in -data-dir has, asks, and makes a new cluster of this one
node with all of it. The cluster keeps its id, certificate authority, tokens and secrets, so applications, runners and
saved contexts reconnect.

Changes that only the lost servers have are lost. The newest changes that this node has may never have been
confirmed to a client: the command lists them, and they take effect.

If several nodes are left, stop all of them, compare their newest entries (answer "n"), and recover the one with
the highest term, or of the same term with the highest entry. All other nodes must join again with an empty data
directory. If lost servers come back with their old data, they are refused, and exit.`

// recoverOutput is the output of "server recover -json".
type recoverOutput struct {
	DataDir     string              `json:"dataDir"`
	Node        string              `json:"node"`
	ClusterID   string              `json:"clusterId"`
	Entry       uint64              `json:"entry"`
	Term        uint64              `json:"term"`
	Time        time.Time           `json:"time"`
	Removed     []string            `json:"removed"`
	Unconfirmed []unconfirmedOutput `json:"unconfirmed"`
}

type unconfirmedOutput struct {
	Entry   uint64    `json:"entry"`
	Time    time.Time `json:"time"`
	Changes []string  `json:"changes"`
}

// ServerRecoverCommand returns the command "server recover".
func ServerRecoverCommand() *cli.Command {
	f := cli.NewFlags()
	var dataDir string
	var asJSON bool
	f.String(&dataDir, "data-dir", "", complete.PredictDirs("*"),
		"data directory (`dir`) of the node, which must be stopped")
	approval := cli.ApprovalFlag(f)
	cli.JSONFlag(f, &asJSON)
	log := cli.LogFlags(f, "warn")
	return &cli.Command{
		Synopsis: "Make a new cluster of one node after losing the others",
		Help:     serverRecoverHelp,
		Examples: `waypoint server recover -data-dir=/var/lib/waypoint`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			if dataDir == "" {
				return cli.Usagef("-data-dir is missing: the data directory of a stopped node")
			}
			logger, err := log.Logger(env, "waypoint")
			if err != nil {
				return err
			}
			path := env.Path(dataDir)
			if err := env.AdoptOwner(path); err != nil {
				return err
			}
			r, err := agent.OpenRecovery(ctx, path, logger)
			if err != nil {
				return fmt.Errorf("recover: %w", err)
			}
			defer r.Close()
			if !asJSON {
				if err := showRecovery(env.Stdout, r); err != nil {
					return err
				}
			}
			if err := approval.Confirm(env, "Make a new cluster of this node?"); err != nil {
				return err
			}
			if err := r.Commit(); err != nil {
				return fmt.Errorf("recover: %w", err)
			}
			if asJSON {
				return output.Value(env.Stdout, newRecoverOutput(path, r))
			}
			_, err = fmt.Fprintf(env.Stdout, recoveredText, path)
			return err
		},
	}
}

const recoveredText = `
The cluster is recovered. Start the node, then add new ones:

  systemctl start waypoint-server   # or: waypoint server run -data-dir=%s
  waypoint server join-token
`

func showRecovery(w io.Writer, r *cluster.Recovery) error {
	removed := "none"
	if names := removedNames(r); len(names) > 0 {
		removed = strings.Join(names, ", ")
	}
	fields := &output.Fields{}
	fields.Add("Cluster", r.ClusterID)
	fields.Add("Node that stays", r.Node)
	fields.Add("Nodes that are removed", removed)
	fields.Add("Newest entry", fmt.Sprintf("%d of term %d", r.Index, r.Term))
	fields.Add("Newest change", r.Time.Format(time.RFC3339))
	if err := fields.Write(w, ""); err != nil {
		return err
	}
	if len(r.Unconfirmed) == 0 {
		_, err := fmt.Fprintln(w, "\nAll changes that this node has were confirmed.")
		return err
	}
	fmt.Fprint(w, "\nThese changes may never have been confirmed to a client. They take effect too:\n\n")
	table := output.NewTable("ENTRY", "TIME", "CHANGES")
	for _, u := range r.Unconfirmed {
		table.Row(strconv.FormatUint(u.Index, 10), u.Time.Format(time.RFC3339), countEach(u.Commands))
	}
	return table.Write(w)
}

func removedNames(r *cluster.Recovery) []string {
	names := []string{}
	for _, node := range r.Removed {
		names = append(names, fmt.Sprintf("%s (%s)", node.GetName(), node.GetAddr()))
	}
	return names
}

// countEach lists each distinct text once. A text that occurs several times is followed by its count.
func countEach(texts []string) string {
	counts := map[string]int{}
	for _, text := range texts {
		counts[text]++
	}
	var all []string
	for text, n := range counts {
		if n > 1 {
			text += fmt.Sprintf(" (%d)", n)
		}
		all = append(all, text)
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

func newRecoverOutput(path string, r *cluster.Recovery) recoverOutput {
	out := recoverOutput{
		DataDir:     path,
		Node:        r.Node,
		ClusterID:   r.ClusterID,
		Entry:       r.Index,
		Term:        r.Term,
		Time:        r.Time,
		Removed:     removedNames(r),
		Unconfirmed: []unconfirmedOutput{},
	}
	for _, u := range r.Unconfirmed {
		out.Unconfirmed = append(out.Unconfirmed, unconfirmedOutput{Entry: u.Index, Time: u.Time, Changes: u.Commands})
	}
	return out
}

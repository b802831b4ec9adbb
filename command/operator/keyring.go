package operator

import (
	"context"
	"fmt"
	"strings"

	"github.com/posener/complete"

	"waypoint/api/nodepb"
	"waypoint/cluster"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/internal/textfile"
)

// keyringFlags are the flags of the keyring commands. These commands run on a node's host and use its data directory,
// because the keyring gives more power than any token.
type keyringFlags struct {
	*cli.Flags
	dataDir string
	asJSON  bool
}

func newKeyringFlags() *keyringFlags {
	f := &keyringFlags{Flags: cli.NewFlags()}
	f.String(&f.dataDir, "data-dir", "", complete.PredictDirs("*"),
		"data directory (`dir`) of a running node on this host")
	return f
}

func (f *keyringFlags) dir(env *cli.Env) (string, error) {
	if f.dataDir == "" {
		return "", cli.Usagef("-data-dir is missing: the data directory of a running node on this host")
	}
	return env.Path(f.dataDir), nil
}

// call sends a request to the local node, which carries it out on all nodes.
func (f *keyringFlags) call(
	ctx context.Context, env *cli.Env, request *nodepb.RootKeysRequest,
) (*nodepb.RootKeysResponse, error) {
	dir, err := f.dir(env)
	if err != nil {
		return nil, err
	}
	cc, err := env.DialAsNode(dir)
	if err != nil {
		return nil, err
	}
	defer cc.Close()
	request.All = true
	return nodepb.NewNodeServiceClient(cc).RootKeys(ctx, request)
}

// show prints the keys of all nodes.
func (f *keyringFlags) show(env *cli.Env, reply *nodepb.RootKeysResponse) error {
	if f.asJSON {
		return output.Message(env.Stdout, reply)
	}
	table := output.NewTable("NAME", "KEY IN USE", "OTHER KEYS")
	var missing []string
	for _, node := range reply.GetNodes() {
		if len(node.GetKeys()) == 0 {
			missing = append(missing, node.GetName())
			table.Row(node.GetName(), "unknown: "+node.GetError(), "")
			continue
		}
		table.Row(node.GetName(), node.GetKeys()[0], strings.Join(node.GetKeys()[1:], " "))
	}
	if err := table.Write(env.Stdout); err != nil || !reply.GetReplacing() {
		return err
	}
	status := `The leader is replacing the key in use. ` +
		`"waypoint operator keyring list" shows when all nodes use the new one.`
	if len(missing) > 0 {
		status = "The key in use is replaced when all nodes have the new one. Start these nodes, or remove them: " +
			strings.Join(missing, ", ")
	}
	_, err := fmt.Fprintln(env.Stdout, "\n"+status)
	return err
}

// KeyringListCommand returns the command "operator keyring list".
func KeyringListCommand() *cli.Command {
	f := newKeyringFlags()
	cli.JSONFlag(f.Flags, &f.asJSON)
	return &cli.Command{
		Synopsis: "List the root keys that the nodes have",
		Args:     "[FILE]",
		Help: `With the name of a file, it lists the keys in that file instead: a snapshot can only be
restored with a keyring that has the key it needs.`,
		Examples: `waypoint operator keyring list -data-dir=/var/lib/waypoint
			waypoint operator keyring list root.keyring`,
		Flags:   f.Flags,
		Predict: complete.PredictFiles("*"),
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if len(args) > 0 {
				path, err := cli.OneArg(args, "FILE")
				if err != nil {
					return err
				}
				ids, err := cluster.KeyringIDs(env.Path(path))
				if err != nil {
					return err
				}
				inFile := &nodepb.NodeKeys{Name: path, Keys: ids}
				return f.show(env, &nodepb.RootKeysResponse{Nodes: []*nodepb.NodeKeys{inFile}})
			}
			reply, err := f.call(ctx, env, &nodepb.RootKeysRequest{})
			if err != nil {
				return fmt.Errorf("list the root keys: %w", err)
			}
			return f.show(env, reply)
		},
	}
}

const keyringRotateHelp = `Use it if somebody may have copied a root keyring, for example from a backup. The
leader gives a new key to all nodes, which must be up, seals all secrets in the cluster's state again, and
replaces the key that encrypts gossip and the one that signs cookies: people log in to private URLs again. The
old keys stay in the keyring, because older snapshots need them.

It does not replace the certificate authority. Whoever had a keyring and a snapshot has that too: run "waypoint
operator ca rotate" afterwards. If they had a whole data directory, use "waypoint operator raft remove-peer
-compromised" instead.

Afterwards, save the new keyring with "waypoint operator keyring export".`

// KeyringRotateCommand returns the command "operator keyring rotate".
func KeyringRotateCommand() *cli.Command {
	f := newKeyringFlags()
	cli.JSONFlag(f.Flags, &f.asJSON)
	return &cli.Command{
		Synopsis: "Replace the key that encrypts the secrets of the cluster",
		Help:     keyringRotateHelp,
		Examples: `waypoint operator keyring rotate -data-dir=/var/lib/waypoint`,
		Flags:    f.Flags,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			reply, err := f.call(ctx, env, &nodepb.RootKeysRequest{Replace: true})
			if err != nil {
				return fmt.Errorf("replace the root key: %w", err)
			}
			return f.show(env, reply)
		},
	}
}

// KeyringExportCommand returns the command "operator keyring export".
func KeyringExportCommand() *cli.Command {
	f := newKeyringFlags()
	return &cli.Command{
		Synopsis: "Save the root keyring of a node to a file",
		Args:     "FILE",
		Help: `A snapshot can only be restored with the root keyring. Keep the file in another place than
the snapshots: together they are the whole cluster.`,
		Examples: `waypoint operator keyring export -data-dir=/var/lib/waypoint root.keyring`,
		Flags:    f.Flags,
		Predict:  complete.PredictFiles("*"),
		Run: cli.WithOneArg("FILE", func(_ context.Context, env *cli.Env, path string) error {
			dir, err := f.dir(env)
			if err != nil {
				return err
			}
			if err := cluster.ExportKeyring(dir, env.Path(path)); err != nil {
				return err
			}
			_, err = fmt.Fprintf(env.Stdout,
				"Saved the root keyring to %s. Keep it secret, and in another place than the snapshots.\n", path)
			return err
		}),
	}
}

// KeyringImportCommand returns the command "operator keyring import".
func KeyringImportCommand() *cli.Command {
	f := newKeyringFlags()
	cli.JSONFlag(f.Flags, &f.asJSON)
	return &cli.Command{
		Synopsis: "Add the root keys in a file to the keyrings of all nodes",
		Args:     "FILE",
		Help: `Use it before "waypoint operator snapshot restore" if the snapshot needs a key that the nodes
do not have. The key in use stays.`,
		Examples: `waypoint operator keyring import -data-dir=/var/lib/waypoint root.keyring`,
		Flags:    f.Flags,
		Predict:  complete.PredictFiles("*"),
		Run: cli.WithOneArg("FILE", func(ctx context.Context, env *cli.Env, path string) error {
			keyring, err := textfile.ReadFile(env.Path(path), cli.MaxInput)
			if err != nil {
				return fmt.Errorf("read the keyring: %w", err)
			}
			reply, err := f.call(ctx, env, &nodepb.RootKeysRequest{Keyring: keyring})
			if err != nil {
				return fmt.Errorf("import %s: %w", path, err)
			}
			return f.show(env, reply)
		}),
	}
}

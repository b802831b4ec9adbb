package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/posener/complete"
	"google.golang.org/grpc"

	"waypoint/api/clusterpb"
	"waypoint/cluster"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/fsm/state/archive"
	"waypoint/internal/amount"
	"waypoint/internal/atomicfile"
	"waypoint/version"
)

const snapshotSaveHelp = `The archive is one file with everything that the cluster stores: projects,
configuration, deployments, jobs, tokens and the list of nodes. Any node can send it. The command checks it
before it replaces FILE.

Configuration values and the keys of the cluster are encrypted. To restore them you also need the root keyring:
save it once with "waypoint operator keyring export", and keep it in another place than the archives. Log lines
and directories sent with "up -remote" are not included.`

// SnapshotSaveCommand returns the command "operator snapshot save".
func SnapshotSaveCommand() *cli.Command {
	f := cli.NewFlags()
	conn := cli.ReadFlags(f)
	return &cli.Command{
		Synopsis: "Save the state of the cluster to a file",
		Args:     "FILE",
		Help:     snapshotSaveHelp,
		Examples: `waypoint operator snapshot save waypoint.snapshot`,
		Flags:    f,
		Predict:  complete.PredictFiles("*"),
		Run: cli.WithOneArg("FILE", func(ctx context.Context, env *cli.Env, path string) error {
			path = env.Path(path)
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				saved, err := saveSnapshot(ctx, cc, path)
				if err != nil {
					return err
				}
				message := output.Linef("Saved the state of cluster %s to %s (%s, entry %d).",
					saved.about.GetClusterId(), path, amount.Bytes(saved.size), saved.about.GetIndex())
				return conn.Show(env, saved.about, message)
			})
		}),
	}
}

// SaveSnapshot writes an archive of the cluster's state to a file, which it replaces only by one that it has checked.
func SaveSnapshot(ctx context.Context, cc grpc.ClientConnInterface, path string) error {
	_, err := saveSnapshot(ctx, cc, path)
	return err
}

func saveSnapshot(ctx context.Context, cc grpc.ClientConnInterface, path string) (saved savedArchive, _ error) {
	err := atomicfile.WriteBy(path, 0o600, func(file *os.File) (err error) {
		if err := receiveSnapshot(ctx, clusterpb.NewClusterClient(cc), file); err != nil {
			return err
		}
		saved, err = openArchive(file)
		return err
	})
	if err != nil {
		return saved, fmt.Errorf("save snapshot: %w", err)
	}
	return saved, nil
}

func receiveSnapshot(ctx context.Context, client clusterpb.ClusterClient, to io.Writer) error {
	stream, err := client.SaveSnapshot(ctx, &clusterpb.SaveSnapshotRequest{})
	if err != nil {
		return err
	}
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if _, err := to.Write(part.GetData()); err != nil {
			return err
		}
	}
}

// savedArchive is an archive in a file.
type savedArchive struct {
	about *clusterpb.Archive
	size  uint64 // bytes
}

// openArchive verifies the checksum of the archive in a file, and returns the archive's description.
func openArchive(file *os.File) (savedArchive, error) {
	info, err := file.Stat()
	if err != nil {
		return savedArchive{}, err
	}
	a, err := archive.Open(file, info.Size())
	if err != nil {
		return savedArchive{}, err
	}
	return savedArchive{about: a.About, size: uint64(info.Size())}, nil
}

// SnapshotInspectCommand returns the command "operator snapshot inspect".
func SnapshotInspectCommand() *cli.Command {
	f := cli.NewFlags()
	var asJSON bool
	cli.JSONFlag(f, &asJSON)
	return &cli.Command{
		Synopsis: "Show what a snapshot contains",
		Args:     "FILE",
		Help: `The command checks that the file is complete and undamaged, but does not load its state: see
"waypoint operator snapshot verify". It needs no connection to a cluster.`,
		Examples: `waypoint operator snapshot inspect waypoint.snapshot`,
		Flags:    f,
		Predict:  complete.PredictFiles("*"),
		Run: cli.WithOneArg("FILE", func(_ context.Context, env *cli.Env, path string) error {
			file, err := os.Open(env.Path(path))
			if err != nil {
				return errs.New(errs.Invalid, "inspect snapshot: %w", err)
			}
			defer file.Close()
			saved, err := openArchive(file)
			if err != nil {
				return fmt.Errorf("inspect snapshot %s: %w", path, err)
			}
			if asJSON {
				return output.Message(env.Stdout, saved.about)
			}
			return showArchive(output.Escaping(env.Stdout), saved)
		}),
	}
}

func showArchive(w io.Writer, saved savedArchive) error {
	about := saved.about
	members := make([]string, 0, len(about.GetMembers()))
	for _, node := range about.GetMembers() {
		members = append(members, fmt.Sprintf("%s (%s)", node.GetName(), node.GetAddr()))
	}
	fields := &output.Fields{}
	fields.Add("Cluster", about.GetClusterId())
	fields.Add("Newest change", about.GetTime().AsTime().Format(time.RFC3339))
	fields.Add("Entry", fmt.Sprintf("%d of term %d, epoch %s", about.GetIndex(), about.GetTerm(), about.GetEpoch()))
	fields.Add("Nodes", strings.Join(members, ", "))
	fields.Add("Release", fmt.Sprintf("%s, node protocol %d", about.GetBuild().GetRelease(), about.GetNodeVersion()))
	fields.Add("Size", amount.Bytes(saved.size))
	return fields.Write(w, "")
}

const snapshotVerifyHelp = `The command loads the whole state as a restored node would, and checks that this
release can use it. With -keyring, it also checks that the root keyring opens its secrets. It needs no
connection to a cluster, but as much memory as a server.`

// verifyOutput is the output of "operator snapshot verify -json".
type verifyOutput struct {
	ClusterID string `json:"clusterId"`
	Projects  int    `json:"projects"`
	Tokens    int    `json:"tokens"`
	Keyring   bool   `json:"keyring"` // a keyring was given, and it opens the secrets
}

// SnapshotVerifyCommand returns the command "operator snapshot verify".
func SnapshotVerifyCommand() *cli.Command {
	f := cli.NewFlags()
	var keyring string
	var asJSON bool
	f.String(&keyring, "keyring", "", complete.PredictFiles("*"), "`file` with the root keyring of the cluster")
	cli.JSONFlag(f, &asJSON)
	return &cli.Command{
		Synopsis: "Check that a snapshot can be restored",
		Args:     "FILE",
		Help:     snapshotVerifyHelp,
		Examples: `waypoint operator snapshot verify -keyring=root.keyring waypoint.snapshot`,
		Flags:    f,
		Predict:  complete.PredictFiles("*"),
		Run: cli.WithOneArg("FILE", func(_ context.Context, env *cli.Env, path string) error {
			if keyring != "" {
				keyring = env.Path(keyring)
			}
			a, err := cluster.LoadArchive(env.Path(path), keyring, version.Build())
			if err != nil {
				return fmt.Errorf("verify snapshot: %w", err)
			}
			defer a.Close()
			tx := a.Store.Read()
			out := verifyOutput{
				ClusterID: a.About.GetClusterId(),
				Projects:  len(tx.Projects()),
				Tokens:    len(tx.Tokens()),
				Keyring:   keyring != "",
			}
			if asJSON {
				return output.Value(env.Stdout, out)
			}
			fmt.Fprintf(env.Stdout, "%s can be restored: %s, %s.\n",
				path, amount.Count(out.Projects, "project"), amount.Count(out.Tokens, "token"))
			if keyring == "" {
				_, err = fmt.Fprintln(env.Stdout,
					"Use -keyring to check that you have the root keyring for its secrets.")
			} else {
				_, err = fmt.Fprintln(env.Stdout, "The keyring opens its secrets.")
			}
			return err
		}),
	}
}

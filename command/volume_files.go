package command

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/posener/complete"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/historypb"
	"waypoint/api/jobpb"
	"waypoint/client/files"
	"waypoint/client/prepare"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/filetree"
)

const volumeFilesHelp = `No app needs to be running, but the volume's machine needs a runner. Either "waypoint runner
agent" runs there, or you run this command on that machine.`

// filesFlags holds the flags of the commands about the files of a volume.
type filesFlags struct {
	*jobFlags
	at       string
	backupID string
}

// cutBackupID takes the ID of a backup from before some further arguments, and returns those.
func (opts *filesFlags) cutBackupID(args []string, further int) ([]string, error) {
	if len(args) != further+1 || !isBackupID(args[0]) {
		return args, nil
	}
	if opts.at != "" {
		return nil, cli.Usagef("name one backup: by its ID, or with -at")
	}
	opts.backupID = args[0]
	return args[1:], nil
}

// readTime returns the time that selects the backup of the ID or of -at. It is nil for the present files.
func (opts *filesFlags) readTime(ctx context.Context, env *cli.Env, cc cli.Conn, o files.Options) (*timestamppb.Timestamp, error) {
	sel := &cli.Selection{Project: o.Project, Workspace: o.Workspace}
	if opts.backupID != "" {
		return timeOfBackup(ctx, cc, sel, opts.backupID, o.Volume)
	}
	return timeOnBranch(ctx, env, cc, sel, &historypb.PlanRequest{At: o.At, Target: o.Volume + ":"})
}

func (opts *filesFlags) addAt(f *cli.Flags) {
	f.String(&opts.at, "at", "", complete.PredictAnything,
		"read the backups as of this `time`, such as "+`"10:30", "yesterday", "yesterday 18:00", "2026-03-01" or "15m" ago`)
}

// options returns the options for a path in a volume of the selected workspace.
func (opts *filesFlags) options(env *cli.Env, volume, path string) (files.Options, error) {
	if _, err := filetree.Clean(path); err != nil {
		return files.Options{}, cli.Usagef("%v", err)
	}
	sel, err := opts.scope.Select(env)
	if err != nil {
		return files.Options{}, err
	}
	o := files.Options{Project: sel.Project, Workspace: sel.Workspace, Volume: volume, Path: path}
	o.Notes = output.Escaping(env.Stderr)
	now := env.Now()
	o.JournalUntil = prepare.JournalTime(opts.at, now)
	o.At, err = parseBackupTime(opts.at, now)
	return o, err
}

// use is files.Use, with a runner inside this command if the volume is on this machine and has no other.
func (opts *filesFlags) use(
	ctx context.Context, env *cli.Env, cc cli.Conn, o files.Options, fn func(filetree.Tree) error,
) error {
	host, err := o.Host(ctx, cc)
	if err != nil {
		return err
	}
	at, err := opts.readTime(ctx, env, cc, o)
	if err != nil {
		return err
	}
	if at != o.At {
		o.At = at
		o.JournalUntil = at
	}
	agents, err := prepare.AgentHosts(ctx, cc)
	switch {
	case err != nil:
		return err
	case slices.Contains(agents, host):
	case host != env.Host && o.At != nil && len(agents) > 0:
		o.OnHost = agents[0] // The backups outlive the volume's machine.
	case host != env.Host:
		return errs.New(errs.Unavailable, `volume %s is on %s, where no runner is connected: `+
			`start "waypoint runner agent" there, or run this command there`, o.Volume, host)
	default:
		local, err := opts.startRunner(ctx, context.WithoutCancel(ctx), env)
		if err != nil {
			return err
		}
		defer local.stop()
		o.RunnerID = local.id
	}
	return files.Use(ctx, cc, o, fn)
}

// volumeRoots lists the volumes as "NAME:/" for completion. After an error there are none.
func volumeRoots(ctx context.Context, cc cli.Conn, ref *apppb.Ref) (roots []string) {
	volumes, _ := listVolumes(ctx, cc, ref)
	for _, v := range volumes {
		roots = append(roots, v.GetVolume().GetName()+":/")
	}
	return roots
}

func volumeLsCommand() *cli.Command {
	f, list := newListFlags()
	opts := &filesFlags{jobFlags: &jobFlags{scope: list.scope}}
	opts.addAt(f)
	var recursive bool
	f.Bool(&recursive, "recursive", "also list the files in all subdirectories")
	opts.log = cli.JobLogFlags(f)
	list.conn = cli.ReadFlags(f)
	opts.conn = list.conn
	return &cli.Command{
		Synopsis: "List the files of a volume",
		Args:     "[ID] [VOLUME[:PATH]]",
		Help: `The list shows each file's mode, owner, size in bytes, modification time and name. With -at, or with
an ID from "waypoint backup list", it shows the files of that backup. To list the volumes themselves, use
"waypoint volume list", which is the same as this command without an argument.

` + volumeFilesHelp,
		Examples: `waypoint volume ls uploads
			waypoint volume ls -at=10:30 uploads:/2026
			waypoint volume ls 01JN3Q8Z5T2W7C9XKD4M6RBVEA uploads
			waypoint volume ls -recursive -json uploads`,
		Flags:    f,
		Complete: f.FromCluster(volumeRoots),
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if len(args) == 0 && opts.at == "" && !recursive {
				return runVolumeList(ctx, env, list, args)
			}
			args, err := opts.cutBackupID(args, 1)
			if err != nil {
				return err
			}
			if len(args) != 1 {
				return cli.Usagef("name one volume, or a path in it such as uploads:/2026")
			}
			volume, name, _ := strings.Cut(args[0], ":")
			o, err := opts.options(env, volume, name)
			if err != nil {
				return err
			}
			o.Access = jobpb.FilesWork_ACCESS_LIST
			depth := 1
			if recursive {
				depth = filetree.AllLevels
			}
			return opts.conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				return opts.use(ctx, env, cc, o, func(tree filetree.Tree) error {
					return showFiles(env, tree, name, depth, opts.conn.JSON)
				})
			})
		},
	}
}

// showFiles prints each file as it arrives, because a list can have millions.
func showFiles(env *cli.Env, tree filetree.Tree, name string, depth int, asJSON bool) error {
	w := bufio.NewWriter(env.Stdout)
	const opening = "{\n  \"files\": ["
	separator := opening
	zone := env.Now().Location()
	err := filetree.List(tree, name, depth, func(e filetree.Entry) error {
		if e.Path == "." && e.Mode.IsDir() {
			return nil
		}
		if e.Path == "." {
			e.Path = path.Base(name)
		}
		if !asJSON {
			return showFileEntry(w, e, zone)
		}
		line, err := fileJSON(e)
		fmt.Fprintf(w, "%s\n    %s", separator, line)
		separator = ","
		return err
	})
	if asJSON && err == nil {
		fmt.Fprint(w, strings.TrimSuffix(separator, ","), "\n  ]\n}\n")
	}
	return cmp.Or(err, w.Flush())
}

func showFileEntry(w io.Writer, e filetree.Entry, zone *time.Location) error {
	name := e.Path
	if e.Mode.IsDir() {
		name += "/"
	} else if e.Link != "" {
		name += " -> " + e.Link
	}
	name = strings.ReplaceAll(output.Escape(name), "\n", `\n`)
	owner := fmt.Sprintf("%d:%d", e.UID, e.GID)
	_, err := fmt.Fprintf(w, "%s  %-11s %11d  %s  %s\n",
		modeText(e.Mode), owner, e.Size, e.ModTime.In(zone).Format(time.DateTime), name)
	return err
}

// modeText formats a mode as "ls -l" does.
func modeText(mode fs.FileMode) string {
	text := []byte(mode.Perm().String())
	kinds := map[fs.FileMode]byte{0: '-', fs.ModeDir: 'd', fs.ModeSymlink: 'l', fs.ModeSocket: 's', fs.ModeNamedPipe: 'p'}
	text[0] = cmp.Or(kinds[mode.Type()], '?')
	for i, bit := range []fs.FileMode{fs.ModeSetuid, fs.ModeSetgid, fs.ModeSticky} {
		execute := &text[3*i+3]
		if mode&bit != 0 && *execute == 'x' {
			*execute = "sst"[i]
		} else if mode&bit != 0 {
			*execute = "SST"[i]
		}
	}
	return string(text)
}

func fileJSON(e filetree.Entry) ([]byte, error) {
	kinds := map[fs.FileMode]string{0: "file", fs.ModeDir: "directory", fs.ModeSymlink: "link"}
	mode := e.Mode.Perm()
	for i, bit := range []fs.FileMode{fs.ModeSticky, fs.ModeSetgid, fs.ModeSetuid} {
		if e.Mode&bit != 0 {
			mode |= 0o1000 << i
		}
	}
	return json.Marshal(map[string]any{
		"path": e.Path, "type": cmp.Or(kinds[e.Mode.Type()], "special"), "link": e.Link, "size": e.Size,
		"mode": fmt.Sprintf("%04o", uint32(mode)), "uid": e.UID, "gid": e.GID,
		"modified_at": e.ModTime.UTC().Format(time.RFC3339Nano),
	})
}

package command

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"waypoint/api/projectpb"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/internal/textfile"
)

// maxStoredFile is the most that the cluster stores for a project, in bytes.
const maxStoredFile = 256 << 10

const filesHelp = `With -file, the cluster stores the project's files instead of a repository, encrypted, as it does
with those that are pasted into the web UI. They replace all that it has stored before. For a repository with
-auto-init, they replace the files that the cluster adds to it, and must include waypoint.hcl.`

// addFiles adds the files that -file names to a request.
func addFiles(env *cli.Env, request *projectpb.ApplyProjectRequest, paths []string) error {
	request.DeleteFiles = slices.Equal(paths, []string{"off"})
	if len(paths) == 0 || request.DeleteFiles {
		return nil
	}
	texts := map[string]string{}
	for _, path := range paths {
		name := filepath.Base(path)
		if _, isTaken := texts[name]; isTaken {
			return cli.Usagef("-file names two files called %s, and the cluster keeps no directories", name)
		}
		text, err := readStoredFile(env.Path(path))
		if err != nil {
			return fmt.Errorf("read %s: %w", path, err)
		}
		texts[name] = text
	}
	request.Files = &projectpb.Files{Texts: texts}
	return nil
}

func readStoredFile(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	text, err := textfile.ReadRaw(file, maxStoredFile)
	if err == nil && !utf8.Valid(text) {
		return "", errs.New(errs.Invalid, "the cluster stores only text in UTF-8")
	}
	return strings.ReplaceAll(string(text), "\r\n", "\n"), err
}

func projectFileCommand() *cli.Command {
	f := cli.NewFlags()
	conn := cli.ReadFlags(f)
	return &cli.Command{
		Synopsis: "Print a stored file of a project",
		Args:     "NAME [FILE]",
		Help: `The cluster stores the files that are pasted into the web UI or given to "waypoint project apply -file",
and those that it adds to a repository without a project file. FILE is needed if the project has several. With -json
the command prints all of them.`,
		Examples: `waypoint project file blog
			waypoint project file blog compose.yaml`,
		Flags:    f,
		Complete: cli.CompleteProjects(f),
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if len(args) == 0 || len(args) > 2 {
				return cli.Usagef("name a project, and at most one of its files")
			}
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				request := &projectpb.GetProjectRequest{Name: args[0]}
				reply, err := projectpb.NewProjectServiceClient(cc).GetFiles(ctx, request)
				if err != nil {
					return fmt.Errorf("get the files of project %s: %w", args[0], err)
				}
				return conn.Show(env, reply, func(w io.Writer) error { return showFile(w, reply, args[1:]) })
			})
		},
	}
}

// showFile prints the wanted file, or the only one.
func showFile(w io.Writer, reply *projectpb.GetFilesResponse, wanted []string) error {
	names := slices.Sorted(maps.Keys(reply.GetFiles().GetTexts()))
	if len(wanted) == 0 {
		wanted = names
	}
	if len(wanted) != 1 || !slices.Contains(names, wanted[0]) {
		return cli.Usagef("name one of the project's files: %s", strings.Join(names, ", "))
	}
	_, err := io.WriteString(w, reply.GetFiles().GetTexts()[wanted[0]])
	return err
}

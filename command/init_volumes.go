package command

import (
	"bufio"
	"fmt"
	"maps"
	"slices"
	"strings"

	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// volumeChoice says which directories of the machine "waypoint init" turns into volumes.
type volumeChoice struct {
	all    bool // the flag -volumes
	isSet  bool // the flag was given, so there are no questions
	chosen []string
}

// checkComposeWithVolumes is like checkCompose, but lets the user turn directories of the machine into volumes.
func (opts *initFlags) checkComposeWithVolumes(env *cli.Env, cleanups ...func() error) (*findings, error) {
	found, err := opts.checkCompose(env, cleanups...)
	if err != nil || found == nil {
		return nil, err
	}
	switch {
	case opts.volumes.all:
		opts.volumes.chosen = found.movableDirectories()
	case !opts.volumes.isSet && !opts.conn.JSON && env.Terminal.Is(env.Stdin) && env.Terminal.Is(env.Stderr):
		stop := env.ExitOnInterrupt(cleanups...)
		opts.volumes.chosen = askForVolumes(env, found.movableDirectories())
		stop()
	}
	if len(opts.volumes.chosen) == 0 {
		return found, nil
	}
	return opts.checkCompose(env, cleanups...)
}

// movableDirectories returns the directories of the machine that the draft binds, and that could have copies.
func (f *findings) movableDirectories() []string {
	isStandalone := func(service string) bool { return f.Demands[projectfile.CanonicalName(service)].Standalone }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.draft.HostData.Bound)), func(dir string) bool {
		return slices.ContainsFunc(f.draft.HostData.Bound[dir], isStandalone)
	})
}

func askForVolumes(env *cli.Env, directories []string) (chosen []string) {
	answers := bufio.NewScanner(env.Stdin)
	for _, dir := range directories {
		fmt.Fprintf(env.Stderr, "%s would be lost with its machine. Use a volume instead, to which you copy its files? [y/N] ",
			output.Escape(dir))
		if answers.Scan() && slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answers.Text()))) {
			chosen = append(chosen, dir)
		}
	}
	return chosen
}

// addHostData adds to the report of a draft how directories of the machine become volumes.
func (r *initReport) addHostData(f *findings, workspace string) {
	if left := f.movableDirectories(); len(left) > 0 {
		r.Survives = append(r.Survives, strings.Join(left, ", ")+
			`: only on one machine. For volumes instead, remove waypoint.hcl and run "waypoint init -volumes".`)
	}
	volumes := f.draft.HostData.Volumes
	for _, dir := range slices.Sorted(maps.Keys(volumes)) {
		r.Fill = append(r.Fill, plugin.FillCommands(dir, volumes[dir], r.Project, workspace))
	}
	if len(r.Fill) > 0 {
		r.Next = "fill the volumes, then " + r.Next
	}
}

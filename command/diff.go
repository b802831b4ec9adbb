package command

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/internal/shorten"
)

func deploymentDiffCommand() *cli.Command {
	f := cli.NewFlags()
	scope := cli.ScopeFlags(f, "the `app`; required if the project has several", cli.DefaultWorkspaceUsage)
	var show bool
	f.Bool(&show, "show", "show the values of variables, which can be passwords")
	conn := cli.ReadFlags(f)
	return &cli.Command{
		Synopsis: "Show what changed between two deployments",
		Args:     "OLD NEW",
		Help: `OLD and NEW are versions like v3, or IDs. It compares the Git commits, the builds, the number of
instances and the config blocks of the project files. The config blocks of destroyed deployments are kept for
the latest ten.

Variables from "waypoint config set" are not compared: they reach all deployments. Values are hidden unless
-show is given.`,
		Examples: `waypoint deployment diff v11 v12
			waypoint deployment diff -show v11 v12`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if len(args) != 2 {
				return cli.Usagef("select two deployments, for example: waypoint deployment diff v11 v12")
			}
			ref, err := scope.SelectApp(env)
			if err != nil {
				return err
			}
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				older, err := readFacts(ctx, cc, ref, args[0])
				if err != nil {
					return err
				}
				newer, err := readFacts(ctx, cc, ref, args[1])
				if err != nil {
					return err
				}
				c := compare(older, newer)
				if !show {
					c.hideValues()
				}
				if conn.JSON {
					return output.Value(env.Stdout, c)
				}
				return c.show(env.Stdout)
			})
		},
	}
}

// hideValues hides the values of variables, as "config get" does.
func (c *comparison) hideValues() {
	hidden := "(hidden)"
	for i := range c.Variables {
		for _, value := range []**string{&c.Variables[i].From, &c.Variables[i].To} {
			if *value != nil {
				*value = &hidden
			}
		}
	}
}

// deploymentFacts has the facts about a deployment that "deployment diff" compares.
type deploymentFacts struct {
	name       string // the version, such as "v3"
	commit     string
	properties map[string]string // by the name of their row in the table
	variables  map[string]string // from the config block of the deployment's project file
}

func readFacts(ctx context.Context, cc cli.Conn, ref *apppb.Ref, text string) (*deploymentFacts, error) {
	api := deploymentpb.NewDeploymentServiceClient(cc)
	id, err := deploymentID(ctx, api, ref, text)
	if err != nil {
		return nil, err
	}
	reply, err := api.GetDeployment(ctx, &deploymentpb.GetDeploymentRequest{Id: id})
	if err != nil {
		return nil, fmt.Errorf("get deployment %s: %w", text, err)
	}
	d := reply.GetDeployment()
	build := reply.GetBuild()
	app := d.GetApp()
	scope := &configpb.Scope{
		Project:    app.GetProject(),
		App:        app.GetApp(),
		Workspace:  app.GetWorkspace(),
		Deployment: id,
	}
	config, err := configpb.NewConfigClient(cc).Get(ctx, &configpb.GetRequest{Exact: true, Scope: scope})
	if err != nil {
		return nil, fmt.Errorf("get the configuration of deployment %s: %w", text, err)
	}
	facts := &deploymentFacts{
		name:      output.Version(d.GetSequence()),
		commit:    build.GetSource().GetCommit(),
		variables: map[string]string{},
		properties: map[string]string{
			"build":     fmt.Sprintf("#%d", build.GetSequence()),
			"commit":    formatSource(build.GetSource()),
			"artifact":  reply.GetArtifact().GetDescription(),
			"platform":  d.GetPlugin(),
			"instances": fmt.Sprint(d.GetInstances()),
		},
	}
	for _, variable := range config.GetVariables() {
		facts.variables[variable.GetName()] = variable.GetValue()
		if file := variable.GetFile(); file != nil {
			facts.variables[variable.GetName()] = formatDestination(file) + ": " + variable.GetValue()
		}
	}
	return facts, nil
}

// comparison has what differs between two deployments.
type comparison struct {
	From       string       `json:"from"`
	To         string       `json:"to"`
	Properties []difference `json:"properties"`
	Variables  []difference `json:"variables"`

	commits string // a range for git log, if the commits differ
}

// difference is a value in which two deployments differ. From or To is nil if that deployment does not set the value.
type difference struct {
	Name string  `json:"name"`
	From *string `json:"from"`
	To   *string `json:"to"`
}

func compare(older, newer *deploymentFacts) *comparison {
	c := &comparison{
		From:       older.name,
		To:         newer.name,
		Properties: differences(older.properties, newer.properties),
		Variables:  differences(older.variables, newer.variables),
	}
	if older.commit != "" && newer.commit != "" && older.commit != newer.commit {
		c.commits = shortCommit(older.commit) + ".." + shortCommit(newer.commit)
	}
	return c
}

func differences(older, newer map[string]string) []difference {
	names := maps.Clone(older)
	maps.Copy(names, newer)
	list := []difference{}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		d := difference{Name: name}
		if value, ok := older[name]; ok {
			d.From = &value
		}
		if value, ok := newer[name]; ok {
			d.To = &value
		}
		if d.From == nil || d.To == nil || *d.From != *d.To {
			list = append(list, d)
		}
	}
	return list
}

func (c *comparison) show(w io.Writer) error {
	table := output.NewTable("CHANGED", c.From, c.To)
	for _, d := range slices.Concat(c.Properties, c.Variables) {
		table.Row(d.Name, shownValue(d.From), shownValue(d.To))
	}
	if table.Len() == 0 {
		_, err := fmt.Fprintf(w, "%s and %s do not differ.\n", c.From, c.To)
		return err
	}
	if err := table.Write(w); err != nil || c.commits == "" {
		return err
	}
	_, err := fmt.Fprintf(w, "\nFor the commits, run \"git log %s\".\n", c.commits)
	return err
}

// shownValue returns the beginning of a value that may be long.
func shownValue(value *string) string {
	if value == nil {
		return ""
	}
	return shorten.Runes(*value, maxShownValue)
}

// formatSource returns the short commit that something was built from.
func formatSource(s *deploymentpb.Source) string {
	text := shortCommit(s.GetCommit())
	if s.GetModified() {
		text += " (modified)"
	}
	return text
}

func shortCommit(commit string) string { return commit[:min(len(commit), 10)] }

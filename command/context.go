package command

import (
	"context"
	"fmt"
	"strings"

	"github.com/posener/complete"

	"waypoint/command/cli"
	"waypoint/command/contexts"
	"waypoint/command/output"
	"waypoint/errs"
)

// contextOutput is a context as printed: without its token.
type contextOutput struct {
	Name    string   `json:"name"`
	Default bool     `json:"default"`
	Addrs   []string `json:"addrs"`
	CA      string   `json:"ca"`
	Token   bool     `json:"token"` // whether the context has a token
	File    string   `json:"file"`
}

func readContext(store *contexts.Store, name string) (*contextOutput, error) {
	c, err := store.Get(name)
	if err != nil {
		return nil, err
	}
	selected, err := store.Default()
	if err != nil {
		return nil, err
	}
	return &contextOutput{
		Name:    name,
		Default: name == selected,
		Addrs:   c.Addrs,
		CA:      c.CA,
		Token:   c.Token != "",
		File:    store.Path(name),
	}, nil
}

func contextListCommand() *cli.Command {
	f := cli.NewFlags()
	var asJSON bool
	cli.JSONFlag(f, &asJSON)
	return &cli.Command{
		Synopsis: "List contexts",
		Help:     `The star marks the default, which commands use without -context and WAYPOINT_CONTEXT.`,
		Examples: `waypoint context list`,
		Flags:    f,
		Run: func(_ context.Context, env *cli.Env, _ []string) error {
			store, err := contexts.New(env.Getenv)
			if err != nil {
				return err
			}
			return listContexts(env, store, asJSON)
		},
	}
}

func listContexts(env *cli.Env, store *contexts.Store, asJSON bool) error {
	names, err := store.Names()
	if err != nil {
		return err
	}
	list := make([]*contextOutput, 0, len(names))
	table := output.NewTable("", "NAME", "ADDRESSES", "CA")
	for _, name := range names {
		c, err := readContext(store, name)
		if err != nil {
			// One corrupt file must not hide the others.
			fmt.Fprintf(env.Stderr, "Warning: %s\n", output.Escape(err.Error()))
			continue
		}
		list = append(list, c)
		mark := " "
		if c.Default {
			mark = "*"
		}
		table.Row(mark, c.Name, strings.Join(c.Addrs, ","), output.ShortCA(c.CA))
	}
	if asJSON {
		return output.Value(env.Stdout, map[string]any{"contexts": list})
	}
	if table.Len() == 0 {
		_, err := fmt.Fprintln(env.Stdout, "No contexts. Run \"waypoint login\" to create one.")
		return err
	}
	return table.Write(env.Stdout)
}

// changeContext returns the Run function of a command that changes the context NAME. Afterwards the command prints
// done, which is a format for the name.
func changeContext(change func(*contexts.Store, string) error, done string) cli.RunFunc {
	return cli.WithOneArg("NAME", func(_ context.Context, env *cli.Env, name string) error {
		store, err := contexts.New(env.Getenv)
		if err != nil {
			return err
		}
		if err := change(store, name); err != nil {
			return err
		}
		_, err = fmt.Fprintf(env.Stdout, done, name)
		return err
	})
}

func contextUseCommand() *cli.Command {
	return &cli.Command{
		Synopsis: "Select the default context",
		Args:     "NAME",
		Examples: `waypoint context use staging`,
		Flags:    cli.NewFlags(),
		Predict:  cli.PredictContexts(),
		Run:      changeContext((*contexts.Store).Use, "Selected context %q.\n"),
	}
}

func contextCreateCommand() *cli.Command {
	f := cli.NewFlags()
	var addr, ca, token string
	var replace, use bool
	f.String(&addr, "addr", "", complete.PredictAnything, "comma-separated `addresses` (host:port) of servers")
	f.String(&ca, "ca", "", complete.PredictFiles("*"),
		"the cluster's certificate authority: sha256:`fingerprint`, or @file to read PEM")
	f.String(&token, "token", "", complete.PredictAnything,
		"user `token`; @file reads it from a file, @- from standard input")
	f.Bool(&replace, "replace", "replace an existing context with that name")
	f.Bool(&use, "use", "make it the default")
	return &cli.Command{
		Synopsis: "Create a context without connecting",
		Args:     "NAME",
		Help: `Use it in scripts that provision a machine. "waypoint login" also checks the token. The first
context becomes the default.`,
		Examples: `waypoint context create ci -addr=10.0.0.1:9701 -ca=sha256:4f6c... -token=@token.txt`,
		Flags:    f,
		Run: cli.WithOneArg("NAME", func(_ context.Context, env *cli.Env, name string) error {
			if addr == "" || ca == "" {
				return cli.Usagef("-addr and -ca are required")
			}
			c := &contexts.Context{Addrs: cli.SplitList(addr)}
			var err error
			if c.CA, err = cli.ReadTrimmed(env, ca); err != nil {
				return err
			}
			if c.Token, err = cli.ReadTrimmed(env, token); err != nil {
				return err
			}
			return createContext(env, name, c, replace, use)
		}),
	}
}

func createContext(env *cli.Env, name string, c *contexts.Context, replace, use bool) error {
	store, err := contexts.New(env.Getenv)
	if err != nil {
		return err
	}
	if !replace {
		_, err := store.Get(name)
		if err == nil {
			return errs.New(errs.AlreadyExists, "context %q already exists; replace it with -replace", name)
		}
		if !errs.Is(err, errs.NotFound) {
			return err
		}
	}
	if err := store.Put(name, c); err != nil {
		return err
	}
	if use {
		if err := store.Use(name); err != nil {
			return err
		}
	}
	_, err = fmt.Fprintf(env.Stdout, "Created context %q.\n", name)
	return err
}

func contextDeleteCommand() *cli.Command {
	return &cli.Command{
		Synopsis: "Delete a context",
		Args:     "NAME",
		Help:     `The token in it stays valid until you revoke it with "waypoint token revoke".`,
		Examples: `waypoint context delete staging`,
		Flags:    cli.NewFlags(),
		Predict:  cli.PredictContexts(),
		Run:      changeContext((*contexts.Store).Delete, "Deleted context %q.\n"),
	}
}

func contextInspectCommand() *cli.Command {
	f := cli.NewFlags()
	var asJSON bool
	cli.JSONFlag(f, &asJSON)
	return &cli.Command{
		Synopsis: "Show a context",
		Args:     "[NAME]",
		Help: `It shows the default context unless you pass a NAME. The token is not shown; it is in the
listed file.`,
		Examples: `waypoint context inspect staging -json`,
		Flags:    f,
		Predict:  cli.PredictContexts(),
		Run: func(_ context.Context, env *cli.Env, args []string) error {
			store, err := contexts.New(env.Getenv)
			if err != nil {
				return err
			}
			if len(args) == 0 {
				name, err := store.Default()
				if err != nil {
					return err
				}
				if name == "" {
					return errs.New(errs.NotFound, "no default context; select one with \"waypoint context use NAME\"")
				}
				args = []string{name}
			}
			name, err := cli.OneArg(args, "NAME")
			if err != nil {
				return err
			}
			c, err := readContext(store, name)
			if err != nil {
				return err
			}
			if asJSON {
				return output.Value(env.Stdout, map[string]any{"context": c})
			}
			fields := &output.Fields{}
			fields.Add("Name", c.Name)
			fields.Add("Default", yesNo(c.Default))
			fields.Add("Addresses", strings.Join(c.Addrs, ", "))
			fields.Add("CA", strings.TrimSpace(c.CA))
			fields.Add("Token", yesNo(c.Token))
			fields.Add("File", c.File)
			return fields.Write(env.Stdout, "")
		},
	}
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

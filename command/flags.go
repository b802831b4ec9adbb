package command

import (
	"flag"
	"io"
	"sort"
	"strings"
	"time"

	"github.com/posener/complete"
)

// flags are the flags of one command: a flag.FlagSet plus help groups, aliases
// and shell completion.
type flags struct {
	set     *flag.FlagSet
	predict map[string]complete.Predictor
	groups  map[string]string // flag to its heading in the help
	alias   map[string]string // short name to the full name
	group   string            // heading of the flags that are added next
	args    []string          // what parse was given

	where *scope      // for completion; nil without flags for it
	conn  *connection // for completion; nil without flags for it
}

// The headings of flags in the help.
const (
	commandFlags    = "Flags"
	connectionFlags = "Connection flags"
)

func newFlags() *flags {
	set := flag.NewFlagSet("", flag.ContinueOnError)
	set.SetOutput(io.Discard)
	set.Usage = func() {}
	return &flags{set: set, predict: map[string]complete.Predictor{}, groups: map[string]string{}, alias: map[string]string{}, group: commandFlags}
}

func (f *flags) added(name string, predict complete.Predictor) {
	f.predict[name] = predict
	f.groups[name] = f.group
}

func (f *flags) String(p *string, name, value string, predict complete.Predictor, usage string) {
	f.set.StringVar(p, name, value, usage)
	f.added(name, predict)
}

func (f *flags) Bool(p *bool, name string, usage string) {
	f.set.BoolVar(p, name, *p, usage)
	f.added(name, complete.PredictNothing)
}

func (f *flags) Uint(p *uint, name string, value uint, usage string) {
	*p = value
	f.set.Var((*uintValue)(p), name, usage)
	f.added(name, complete.PredictAnything)
}

// sizeFlag adds a flag for a number of MiB, which may be written with a unit.
func sizeFlag(f *flags, p *uint, name string, value uint, usage string) {
	*p = value
	f.set.Var((*sizeValue)(p), name, usage)
	f.added(name, complete.PredictAnything)
}

// isSizeFlag reports whether a flag was added by SizeFlag.
func isSizeFlag(fl *flag.Flag) bool {
	_, isSize := fl.Value.(*sizeValue)
	return isSize
}

func (f *flags) Duration(p *time.Duration, name string, value time.Duration, usage string) {
	*p = value
	f.set.Var((*durationValue)(p), name, usage)
	f.added(name, complete.PredictAnything)
}

// List adds a flag that may be repeated.
func (f *flags) List(p *[]string, name string, predict complete.Predictor, usage string) {
	f.set.Var((*listValue)(p), name, usage)
	f.added(name, predict)
}

// Map adds a flag that takes KEY=VALUE and may be repeated.
func (f *flags) Map(p *map[string]string, name, usage string) {
	f.set.Var(&mapValue{p}, name, usage)
	f.added(name, complete.PredictAnything)
}

// Alias gives a flag a second name.
func (f *flags) Alias(short, name string) {
	f.set.Var(f.set.Lookup(name).Value, short, "")
	f.alias[short] = name
}

// IsSet reports whether the flag, or its alias, was given.
func (f *flags) IsSet(name string) bool {
	found := false
	f.set.Visit(func(fl *flag.Flag) {
		found = found || fl.Name == name || f.alias[fl.Name] == name
	})
	return found
}

// groupOf returns the heading under which the help lists a flag, or "" for an alias.
func (f *flags) groupOf(name string) string { return f.groups[name] }

func (f *flags) any() bool { return len(f.groups) > 0 }

// parse parses the flags, which may come before and after the arguments, up to
// "--", and returns the arguments. With verbatim, the first argument ends the
// flags.
func (f *flags) parse(args []string, verbatim bool) ([]string, error) {
	f.args = args
	var rest []string
	for {
		if err := f.set.Parse(args); err != nil {
			return nil, explainFlags(f, err)
		}
		left := f.set.Args()
		taken := len(args) - len(left)
		ended := taken > 0 && args[taken-1] == "--"
		if verbatim || ended || len(left) == 0 {
			return append(rest, left...), nil
		}
		rest = append(rest, left[0])
		args = left[1:]
	}
}

func (f *flags) predictors() complete.Flags {
	all := complete.Flags{"-help": complete.PredictNothing}
	for name, predict := range f.predict {
		all["-"+name] = predict
	}
	for short, name := range f.alias {
		all["-"+short] = f.predict[name]
	}
	return all
}

// flagGroup is the help of the flags under one heading.
type flagGroup struct {
	title string
	flags []flagHelp
}

type flagHelp struct{ names, usage string }

// describe returns the help of all flags, those of the command itself first.
func (f *flags) describe() (all []flagGroup) {
	byGroup := map[string][]*flag.Flag{}
	f.set.VisitAll(func(fl *flag.Flag) {
		if group, ok := f.groups[fl.Name]; ok {
			byGroup[group] = append(byGroup[group], fl)
		}
	})
	groups := make([]string, 0, len(byGroup))
	for group := range byGroup {
		groups = append(groups, group)
	}
	sort.Slice(groups, func(i, j int) bool {
		if (groups[i] == commandFlags) != (groups[j] == commandFlags) {
			return groups[i] == commandFlags
		}
		return groups[i] < groups[j]
	})
	for _, group := range groups {
		described := flagGroup{title: group}
		for _, fl := range byGroup[group] {
			described.flags = append(described.flags, f.helpOne(fl))
		}
		all = append(all, described)
	}
	return all
}

func (f *flags) helpOne(fl *flag.Flag) flagHelp {
	value, usage := flag.UnquoteUsage(fl)
	names := "-" + fl.Name
	for short, name := range f.alias {
		if name == fl.Name {
			names = "-" + short + ", " + names
		}
	}
	if value != "" {
		names += "=" + strings.ToUpper(value)
	}
	if fl.DefValue != "" && fl.DefValue != "false" && fl.DefValue != "0" && fl.DefValue != "0s" {
		usage += " (default " + fl.DefValue + ")"
	}
	return flagHelp{names, usage}
}

package cli

import (
	"flag"
	"io"
	"sort"
	"strings"
	"time"

	"github.com/posener/complete"
)

// Flags are the flags of one command: a flag.FlagSet plus help groups, aliases
// and shell completion.
type Flags struct {
	FlagSet *flag.FlagSet
	predict map[string]complete.Predictor
	groups  map[string]string // flag to its heading in the help
	alias   map[string]string // short name to the full name
	Group   string            // heading of the flags that are added next
	Args    []string          // what parse was given

	scope *Scope      // for completion; nil without flags for it
	conn  *Connection // for completion; nil without flags for it
}

// The headings of flags in the help.
const (
	commandGroup    = "Flags"
	ConnectionGroup = "Connection flags"
)

// NewFlags returns an empty set of flags.
func NewFlags() *Flags {
	set := flag.NewFlagSet("", flag.ContinueOnError)
	set.SetOutput(io.Discard)
	set.Usage = func() {}
	return &Flags{FlagSet: set, predict: map[string]complete.Predictor{}, groups: map[string]string{}, alias: map[string]string{}, Group: commandGroup}
}

func (f *Flags) register(name string, predict complete.Predictor) {
	f.predict[name] = predict
	f.groups[name] = f.Group
}

// String adds a flag that takes a text. In usage, the word in back quotes names the value in the help.
func (f *Flags) String(p *string, name, value string, predict complete.Predictor, usage string) {
	f.FlagSet.StringVar(p, name, value, usage)
	f.register(name, predict)
}

// Bool adds a flag without a value. Its default is the current value of *p.
func (f *Flags) Bool(p *bool, name string, usage string) {
	f.FlagSet.BoolVar(p, name, *p, usage)
	f.register(name, complete.PredictNothing)
}

// Uint adds a flag that takes a whole number from 0.
func (f *Flags) Uint(p *uint, name string, value uint, usage string) {
	*p = value
	f.FlagSet.Var((*uintValue)(p), name, usage)
	f.register(name, complete.PredictAnything)
}

// SizeFlag adds a flag for a number of MiB, which may be written with a unit.
func SizeFlag(f *Flags, p *uint, name string, value uint, usage string) {
	*p = value
	f.FlagSet.Var((*sizeValue)(p), name, usage)
	f.register(name, complete.PredictAnything)
}

// IsSizeFlag reports whether a flag was added by SizeFlag.
func IsSizeFlag(fl *flag.Flag) bool {
	_, isSize := fl.Value.(*sizeValue)
	return isSize
}

// Duration adds a flag that takes a duration, such as 10s or 2d.
func (f *Flags) Duration(p *time.Duration, name string, value time.Duration, usage string) {
	*p = value
	f.FlagSet.Var((*durationValue)(p), name, usage)
	f.register(name, complete.PredictAnything)
}

// List adds a flag that may be repeated.
func (f *Flags) List(p *[]string, name string, predict complete.Predictor, usage string) {
	f.FlagSet.Var((*listValue)(p), name, usage)
	f.register(name, predict)
}

// Map adds a flag that takes KEY=VALUE and may be repeated.
func (f *Flags) Map(p *map[string]string, name, usage string) {
	f.FlagSet.Var(&mapValue{p}, name, usage)
	f.register(name, complete.PredictAnything)
}

// Alias gives a flag a second name.
func (f *Flags) Alias(short, name string) {
	f.FlagSet.Var(f.FlagSet.Lookup(name).Value, short, "")
	f.alias[short] = name
}

// IsSet reports whether the flag, or its alias, was given.
func (f *Flags) IsSet(name string) bool {
	found := false
	f.FlagSet.Visit(func(fl *flag.Flag) {
		found = found || fl.Name == name || f.alias[fl.Name] == name
	})
	return found
}

// GroupOf returns the heading under which the help lists a flag, or "" for an alias.
func (f *Flags) GroupOf(name string) string { return f.groups[name] }

func (f *Flags) hasFlags() bool { return len(f.groups) > 0 }

// Parse parses the flags, which may come before and after the arguments, up to
// "--", and returns the arguments. With verbatim, the first argument ends the
// flags.
func (f *Flags) Parse(args []string, verbatim bool) ([]string, error) {
	f.Args = args
	var rest []string
	for {
		if err := f.FlagSet.Parse(args); err != nil {
			return nil, explainFlags(f, err)
		}
		left := f.FlagSet.Args()
		taken := len(args) - len(left)
		ended := taken > 0 && args[taken-1] == "--"
		if verbatim || ended || len(left) == 0 {
			return append(rest, left...), nil
		}
		rest = append(rest, left[0])
		args = left[1:]
	}
}

func (f *Flags) predictors() complete.Flags {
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
func (f *Flags) describe() (all []flagGroup) {
	byGroup := map[string][]*flag.Flag{}
	f.FlagSet.VisitAll(func(fl *flag.Flag) {
		if group, ok := f.groups[fl.Name]; ok {
			byGroup[group] = append(byGroup[group], fl)
		}
	})
	groups := make([]string, 0, len(byGroup))
	for group := range byGroup {
		groups = append(groups, group)
	}
	sort.Slice(groups, func(i, j int) bool {
		if (groups[i] == commandGroup) != (groups[j] == commandGroup) {
			return groups[i] == commandGroup
		}
		return groups[i] < groups[j]
	})
	for _, group := range groups {
		described := flagGroup{title: group}
		for _, fl := range byGroup[group] {
			described.flags = append(described.flags, f.describeFlag(fl))
		}
		all = append(all, described)
	}
	return all
}

func (f *Flags) describeFlag(fl *flag.Flag) flagHelp {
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

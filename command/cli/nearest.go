package cli

import (
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/agext/levenshtein"
)

// Nearest returns the names that a mistyped or shortened one most likely means, if there are any.
func Nearest(typed string, names []string) []string {
	const maxLength = 64 // the time grows with it
	if typed = strings.ToLower(typed); typed == "" || len(typed) > maxLength {
		return nil
	}
	var best []string
	limit := min(1+len(typed)/4, 3)
	for _, name := range names {
		edits := levenshtein.Distance(typed, name, nil)
		if edits > 1 && (len(typed) > 2 && strings.HasPrefix(name, typed) || edits == 2 && sameLetters(typed, name)) {
			edits = 1
		}
		switch {
		case edits > limit || edits >= len(typed) && edits > 0:
		case edits < limit:
			best, limit = []string{name}, edits
		default:
			best = append(best, name)
		}
	}
	return best
}

func sameLetters(a, b string) bool {
	return slices.Equal(slices.Sorted(slices.Values([]byte(a))), slices.Sorted(slices.Values([]byte(b))))
}

// DidYouMean returns the end of a message with at most three names, or "".
func DidYouMean(format string, names []string) string {
	var list []string
	for _, name := range names[:min(len(names), 3)] {
		list = append(list, fmt.Sprintf(format, name))
	}
	if len(list) == 0 {
		return ""
	}
	return "; did you mean " + strings.Join(list, " or ") + "?"
}

// unknownCommand describes a word that is no command of a group, or of the program if that is "".
func (t Table) unknownCommand(group, word string) string {
	prefix := strings.TrimLeft(group+" ", " ")
	var members, elsewhere []string
	for _, e := range t {
		if member, ok := strings.CutPrefix(e.Name, prefix); ok && !strings.Contains(member, " ") {
			members = append(members, member)
		} else if ok && strings.HasSuffix(member, " "+word) {
			elsewhere = append(elsewhere, member)
		}
	}
	meant := elsewhere
	if len(meant) == 0 {
		meant = Nearest(word, members)
	}
	hint := DidYouMean(`"`+prefix+`%s"`, meant)
	if hint == "" && group != "" {
		hint = "; use one of: " + strings.Join(members, ", ")
	}
	return fmt.Sprintf("unknown command %q%s", prefix+word, hint)
}

// explainFlags returns an error of package flag as one of usage, with the flag that an unknown one may mean.
func explainFlags(f *Flags, err error) error {
	name, ok := strings.CutPrefix(err.Error(), "flag provided but not defined: -")
	if !ok {
		return Usagef("%v", err)
	}
	var names []string
	f.FlagSet.VisitAll(func(fl *flag.Flag) {
		if _, listed := f.groups[fl.Name]; listed {
			names = append(names, fl.Name)
		}
	})
	return Usagef("unknown flag -%s%s", name, DidYouMean("-%s", Nearest(name, names)))
}

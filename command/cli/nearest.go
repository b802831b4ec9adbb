package cli

import (
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/agext/levenshtein"
)

// Nearest returns the names that a mistyped or shortened word most likely means. It returns none if no name is close.
func Nearest(typed string, names []string) []string {
	const maxLength = 64 // The time to compute an edit distance grows with the length.
	typed = strings.ToLower(typed)
	if typed == "" || len(typed) > maxLength {
		return nil
	}
	var best []string
	maxEdits := min(1+len(typed)/4, 3)
	for _, name := range names {
		edits := countEdits(typed, name)
		// A word has nothing in common with a name if all of its letters have to change.
		if edits > maxEdits || edits >= len(typed) {
			continue
		}
		if edits < maxEdits {
			best = nil
			maxEdits = edits
		}
		best = append(best, name)
	}
	return best
}

// countEdits returns the edit distance between a typed word and a name. An abbreviation of the name and two swapped
// letters each count as a single edit.
func countEdits(typed, name string) int {
	edits := levenshtein.Distance(typed, name, nil)
	abbreviated := len(typed) > 2 && strings.HasPrefix(name, typed)
	swapped := edits == 2 && sameLetters(typed, name)
	if abbreviated || swapped {
		return min(edits, 1)
	}
	return edits
}

func sameLetters(a, b string) bool {
	return slices.Equal(slices.Sorted(slices.Values([]byte(a))), slices.Sorted(slices.Values([]byte(b))))
}

// DidYouMean returns the end of an error message that suggests up to three of the names, each written with format. It
// returns "" if there are no names.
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

// unknownCommand returns the message for a word that is not a subcommand of group. If group is empty, the word stands
// directly after "waypoint".
func (t Table) unknownCommand(group, word string) string {
	prefix := strings.TrimLeft(group+" ", " ")
	hint := DidYouMean(`"`+prefix+`%s"`, t.Suggest(group, word))
	if hint == "" && group != "" {
		hint = "; use one of: " + strings.Join(t.Subcommands(group), ", ")
	}
	return fmt.Sprintf("unknown command %q%s", prefix+word, hint)
}

// Suggest returns the commands below a group, which may be empty, that an unknown word most likely means.
func (t Table) Suggest(group, word string) []string {
	prefix := strings.TrimLeft(group+" ", " ")
	var known []string   // the commands that other tools call by the word
	var members []string // the commands directly below the group
	var deeper []string  // commands further below that end with the word, such as "config set" for "set"
	for _, e := range t {
		member, inGroup := strings.CutPrefix(e.Name, prefix)
		if !inGroup || e.Hidden {
			continue
		}
		if group == "" && slices.Contains(e.SuggestFor, word) {
			known = append(known, member)
		}
		if !strings.Contains(member, " ") {
			members = append(members, member)
		} else if strings.HasSuffix(member, " "+word) {
			deeper = append(deeper, member)
		}
	}
	switch {
	case len(known) > 0:
		return known
	case len(deeper) > 0:
		return deeper
	}
	return Nearest(word, members)
}

// explainFlags turns an error of package flag into a usage error. For an unknown flag, it suggests flags with similar
// names.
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

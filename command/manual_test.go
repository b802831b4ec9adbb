package command

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/must"
)

func TestManualHasTheHelpOfEachCommand(t *testing.T) {
	w := newTestEnv(t)
	w.Prints("", "help", "-man=man1")
	plain := strings.NewReplacer(`\-`, "-", `\(aq`, "'", `\(ga`, "`", `\(ti`, "~", `\(ha`, "^", `\e`, `\`, `\&`, "")
	for _, e := range commands() {
		page, err := os.ReadFile(filepath.Join(w.Dir, "man1", "waypoint-"+strings.ReplaceAll(e.Name, " ", "-")+".1"))
		must.NoError(t, err)
		text := strings.ToLower(plain.Replace(string(page)))
		e.New().Flags.FlagSet.VisitAll(func(fl *flag.Flag) {
			if !strings.Contains(text, "-"+strings.ToLower(fl.Name)) {
				t.Errorf("the page of %q lacks -%s", e.Name, fl.Name)
			}
		})
		for word := range strings.FieldsSeq(strings.TrimPrefix(e.New().HelpText(e.Name), "Usage:")) {
			if !strings.Contains(text, strings.ToLower(strings.TrimSuffix(word, ":"))) {
				t.Errorf("the page of %q lacks %q", e.Name, word)
			}
		}
	}
}

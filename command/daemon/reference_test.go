package daemon

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"waypoint/test/clitest"
	"waypoint/test/must"
)

func TestReferenceHasAllServerSettingsWithTheirDefaults(t *testing.T) {
	const document = "../../docs/reference/server-config.md"
	page, err := os.ReadFile(document)
	must.NoError(t, err)
	defaults := map[string]string{}
	for _, row := range regexp.MustCompile("(?m)^\\| `(.*?)` \\|(.*?)\\|").FindAllStringSubmatch(string(page), -1) {
		for name := range strings.SplitSeq(row[1], "`, `") {
			defaults[name] = strings.Trim(row[2], "` ")
		}
	}
	newServerSettings().each(func(fl *flag.Flag) {
		name := argumentName(fl.Name)
		if value, ok := defaults[name]; !ok {
			t.Errorf("%s does not describe %s", document, name)
		} else if !isDefault(fl, value) {
			t.Errorf("%s: %q is not the default of %s", document, value, name)
		}
		delete(defaults, name)
	})
	for name := range defaults {
		t.Errorf("%s describes %s, which is not a setting", document, name)
	}
}

// isDefault reports whether value is the default of a flag. Defaults that depend on the data
// directory are only in the flag's help.
func isDefault(fl *flag.Flag, value string) bool {
	if d, err := time.ParseDuration(value); err == nil && d.String() == fl.DefValue {
		return true
	}
	inHelp := regexp.MustCompile(`(default:|initially) ` + regexp.QuoteMeta(value) + `($|[ .])`)
	return value == fl.DefValue || inHelp.MatchString(fl.Usage)
}

func TestExampleFilesAreComplete(t *testing.T) {
	commented := regexp.MustCompile(`(?m)^# ([a-z_]+ += )`)
	for file, s := range map[string]*settings{"server.hcl": newServerSettings().settings, "runner.hcl": newRunnerSettings().settings} {
		path := filepath.Join("..", "..", "examples", "systemd", file)
		w := clitest.New(t, nil)

		text, err := os.ReadFile(path)
		must.NoError(t, err)
		all := w.WriteFile(file, commented.ReplaceAllString(string(text), "$1"))
		if err := s.readFiles(w.Env, []string{all}); err != nil {
			t.Error(err)
		}
		s.each(func(fl *flag.Flag) {
			if _, ok := s.from[argumentName(fl.Name)]; !ok {
				t.Errorf("%s does not describe %s", path, argumentName(fl.Name))
			}
		})
	}
}

package setup

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"waypoint/test/must"
)

const manual = "../../../docs/"

// settingsBlock matches the assignments that follow an empty line or a fence, and the first name in them.
var settingsBlock = regexp.MustCompile(`(?m)^\s*?(?:` + "```.*" + `)?\n( *(\w+) += .*\n(?: *\w+ += .*\n)*)`)

// serverSettingsIn returns the blocks of a page that begin with a setting of servers.
func serverSettingsIn(t *testing.T, page string) (blocks []string) {
	text, err := os.ReadFile(page)
	must.NoError(t, err)
	for _, found := range settingsBlock.FindAllStringSubmatch(string(text), -1) {
		if isServerSetting(found[2]) {
			blocks = append(blocks, found[1])
		}
	}
	return blocks
}

// isServerSetting goes by the shipped file, which mentions every setting.
func isServerSetting(name string) bool {
	return regexp.MustCompile(`(?m)^(# )?` + name + ` += `).MatchString(shipped("server.hcl"))
}

func writtenByInit(t *testing.T) string {
	p := planOf(t, &survey{machines: empty(t, "a", "b", "c")})
	return p.serverConfigOf(p.Machines[0])
}

// ConfigOfTheManual returns the server.hcl of a reader who has run "machine init", and has added the blocks of all pages.
func ConfigOfTheManual(t *testing.T) string {
	pages, err := filepath.Glob(manual + "*/*.md")
	must.NoError(t, err)
	text := writtenByInit(t)
	for _, page := range append(pages, manual+"tutorial.md") {
		if filepath.Base(page) == "by-hand.md" {
			continue
		}
		text += strings.Join(serverSettingsIn(t, page), "")
		if _, err := parseConfig(serverConfig, strings.Split(text, "\n")); err != nil {
			t.Fatalf("with the settings of %s: %v", page, err)
		}
	}
	values := configOf(t, text).values
	for _, name := range []string{"log_history_size", "log_drain_syslog", "retry_join"} {
		if values[name] == "" {
			t.Errorf("the test has not found the block with %s", name)
		}
	}
	return text
}

func TestManualSaysWhatInitWrites(t *testing.T) {
	page, err := os.ReadFile(manual + "operations/by-hand.md")
	must.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "## What is set already")
	section, _, _ = strings.Cut(section, "\n## ")
	for name := range configOf(t, writtenByInit(t)).values {
		wantText(t, section, "`"+name+"`")
	}

	added := strings.Join(serverSettingsIn(t, manual+"operations/by-hand.md"), "")
	byHand := configOf(t, shipped("server.hcl")+added)
	for _, s := range sharedSettings(&survey{}) {
		wantText(t, section, literal(s.value))
		wantEqual(t, literal(byHand.values[s.name]), literal(s.value))
	}
}

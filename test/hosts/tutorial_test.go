//go:build hosts

package hosts

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/s3"
)

// exampleNetwork is the network of the machines in the tutorial.
const exampleNetwork = "203.0.113."

var (
	// repeatable matches the commands that a reader repeats while the cluster settles.
	repeatable     = regexp.MustCompile(`^(curl|waypoint( \w+)* (status|list|check))\b`)
	dnsRecord      = regexp.MustCompile(`(?m)^ *(\S+\.example\.com) +(NS|A|CNAME) +(\S+)$`)
	databaseBlock  = regexp.MustCompile(`(?ms)^database "db" \{.*?^\}\n`)
	primaryMachine = regexp.MustCompile(`primary on (\w+)`)
	// chosenByCluster matches what depends on which machine the cluster has chosen, and the machines' sizes.
	chosenByCluster = regexp.MustCompile(
		`\b([abc]|db-\d|(leader|server),manager)\b|203\.0\.113\.\d\b|\d+ +[\d./]+ GiB +[\d./]+ GiB`)
)

// TestTutorial does what the reader of the tutorial does, on empty machines, and compares what each command prints.
func TestTutorial(t *testing.T) {
	page, err := harness.ReadGuide("tutorial.md")
	must.NoError(t, err)
	// The blocks that are no commands get the prompt of what the reader does with them.
	prompts := strings.NewReplacer("```hcl\n", "```\n$ edit\n", "```dns\n", "```\n$ create\n")
	steps, err := harness.Guide(prompts.Replace(string(page))).Commands()
	must.NoError(t, err)

	w := startWorld(t)
	var primary string
	inWords := map[string]func(){ // by the heading whose commands follow the step
		"6. Switch a machine off": func() {
			primary = w.primary()
			w.PowerOff(primary)
		},
		"7. Switch it on again": func() { w.PowerOn(primary) },
	}
	for _, step := range steps {
		if do := inWords[step.Heading]; do != nil {
			delete(inWords, step.Heading)
			do()
		}
		w.follow(step)
	}
	for heading := range inWords {
		t.Errorf("the tutorial has no commands under the heading %q", heading)
	}
}

// primary returns the name of the machine that has the database's primary.
func (w *world) primary() string {
	w.t.Helper()
	found := primaryMachine.FindStringSubmatch(w.Waypoint("database", "status"))
	if found == nil {
		w.t.Fatal("the database has no primary")
	}
	return found[1]
}

// matchesTutorial returns an error unless a command has printed what the tutorial shows.
func matchesTutorial(step *harness.Typed, printed string) error {
	same := func(text string) string { return chosenByCluster.ReplaceAllString(text, "X") }
	return harness.Matches(same(step.Output), same(printed))
}

// follow does one step of the tutorial.
func (w *world) follow(step *harness.Typed) {
	w.t.Helper()
	switch {
	case step.Line == "edit":
		w.editDatabase(step.Output)
	case step.Line == "create":
		w.createRecords(step.Output)
	case step.Line == "cd examples/guestbook": // The laptop runs all commands in its copy of that folder.
	case repeatable.MatchString(step.Line):
		w.Until(3*time.Minute, func() error {
			printed, err := w.typeIn(step)
			if err != nil {
				return err
			}
			return matchesTutorial(step, printed)
		})
	default:
		printed, err := w.typeIn(step)
		must.NoError(w.t, err)
		if err := matchesTutorial(step, printed); err != nil {
			w.t.Errorf("%s: %v", step.Line, err)
		}
		w.createRecords(printed)
	}
}

// typeIn runs a command on the laptop, and returns what a terminal shows, with the addresses of the tutorial.
func (w *world) typeIn(step *harness.Typed) (string, error) {
	const question = "[y/N] "
	line := strings.NewReplacer(
		exampleNetwork, network,
		"letsencrypt", acmeDirectory,
		"YOUR-KEY-ID", s3.AccessKeyID,
		"YOUR-SECRET", s3.SecretAccessKey,
		"curl ", "curl --no-progress-meter --max-time 40 ", // It shows no meter in a terminal either.
	).Replace(step.Line)
	script := `eval "$LINE"`
	if strings.Contains(step.Output, question+"y") { // The answer must come from a terminal.
		script = `echo y | script --quiet --return --command 'eval "$LINE" >&3 2>&3' /dev/null 3>&1 >/dev/null`
	}
	out, err := w.Laptop("env", "LINE="+line, "SHELL=/bin/bash", "SSL_CERT_FILE="+w.trusted, "CURL_CA_BUNDLE="+w.trusted,
		"bash", "-c", script).CombinedOutput()
	printed := strings.NewReplacer(
		question, question+"y\n",
		acmeDirectory, "https://acme-v02.api.letsencrypt.org/directory",
		network, exampleNetwork,
	).Replace(string(out))
	w.t.Logf("$ %s\n%s", step.Line, printed)
	if err != nil {
		return "", fmt.Errorf("%s: %w", step.Line, err)
	}
	return printed, nil
}

// createRecords creates the DNS records in the rows of a table, if a text has any.
func (w *world) createRecords(text string) {
	rows := dnsRecord.FindAllStringSubmatch(text, -1)
	for _, row := range rows {
		w.createRecord(row[1], row[2], strings.ReplaceAll(row[3], exampleNetwork, network))
	}
	if len(rows) > 0 {
		w.publishRecords()
	}
}

// editDatabase replaces the database's block in the project file, and fills in the bucket of the test.
func (w *world) editDatabase(block string) {
	w.t.Helper()
	block = strings.NewReplacer(
		"s3://acme-backups/", "s3://"+s3.Bucket+"/",
		`"https://s3.example.net"`, fmt.Sprintf("%q\nca = %q", w.store.Endpoint, w.store.CA),
	).Replace(block)
	path := filepath.Join(w.Home(), "guestbook", "waypoint.hcl")
	project, err := os.ReadFile(path)
	must.NoError(w.t, err)
	must.NoError(w.t, os.WriteFile(path, databaseBlock.ReplaceAllLiteral(project, []byte(block)), 0o600))
}

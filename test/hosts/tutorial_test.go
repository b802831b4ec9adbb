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

const (
	// exampleNetwork is the network of the machines in the tutorial.
	exampleNetwork = "203.0.113."
	// question ends what a command asks.
	question = "[y/N] "
)

var (
	// repeatable matches the commands that a reader repeats while the cluster settles.
	repeatable = regexp.MustCompile(`^(curl|waypoint( \w+)* (status|list|check))\b`)
	dnsRecord  = regexp.MustCompile(`(?m)^ *(\S+\.example\.com) +(NS|A|CNAME) +(\S+)$`)
	// chosenByCluster matches what depends on which machine the cluster has chosen, and the machines' sizes.
	chosenByCluster = regexp.MustCompile(
		`\b([abc]|db-\d|(leader|server),manager)\b|203\.0\.113\.\d\b|\d+ +[\d./]+ GiB +[\d./]+ GiB`)
)

// TestTutorial does what the reader of the tutorial does, on empty machines, and compares what each command prints.
func TestTutorial(t *testing.T) {
	page, err := harness.ReadGuide("tutorial.md")
	must.NoError(t, err)
	// The blocks that are no commands get the prompt of what the reader does with them.
	prompts := strings.NewReplacer("```hcl\n", "```\n$ edit\n")
	steps, err := harness.Guide(prompts.Replace(string(page))).Commands()
	must.NoError(t, err)

	w := startWorld(t)
	must.NoError(t, os.WriteFile(filepath.Join(w.Home(), "guestbook", "photo.png"), Picture("Ada"), 0o600))
	must.NoError(t, os.WriteFile(w.storeCA(), []byte(w.store.CA), 0o600))
	// The reader does these things before the first command of a section.
	before := map[string]func(){
		"4. Deploy a site":        func() { w.show(w.Laptop("mv", "waypoint.recovery", w.Home())) },
		"5. Add two machines":     func() { w.records = nil },
		"6. Switch a machine off": func() { w.PowerOff("a") },
		"7. Switch it on again":   func() { w.PowerOn("a") },
	}
	for _, step := range steps {
		if act := before[step.Heading]; act != nil {
			act()
			delete(before, step.Heading)
		}
		w.follow(step)
	}
	for heading := range before {
		t.Errorf("the tutorial has no section %q", heading)
	}
	w.getRowsBack()
}

// getRowsBack follows the page "Get data back" after a deletion of rows.
func (w *world) getRowsBack() {
	const entries = "curl https://web.apps.example.com/entries"
	const asked = "... " + question + "y\n..."
	at := time.Now().Format(time.TimeOnly)
	for _, step := range []*harness.Typed{
		{Line: "waypoint backup list", Output: "ID ..."},
		{Line: "waypoint database connect db -- -c 'DELETE FROM entries'", Output: "... DELETE ..."},
		{Line: entries},
		{Line: "waypoint restore -at=" + at + " db", Output: asked + "To undo this, run: waypoint restore ..."},
		{Line: entries, Output: "1 Ada ... Grace"},
	} {
		w.follow(step)
	}
}

// storeCA returns the path of the authority of the bucket's store.
func (w *world) storeCA() string { return filepath.Join(w.Home(), "store.pem") }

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
		w.edit(step.Output)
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

// scriptFor returns a script that runs the command in the variable LINE, and answers it as a step shows.
func scriptFor(step *harness.Typed) string {
	if strings.Contains(step.Output, question+"y") { // The answer must come from a terminal.
		return `echo y | script --quiet --return --command 'eval "$LINE" >&3 2>&3' /dev/null 3>&1 >/dev/null`
	}
	return `eval "$LINE"`
}

// typeIn runs a command on the laptop, and returns what a terminal shows, with the addresses of the tutorial.
func (w *world) typeIn(step *harness.Typed) (string, error) {
	line := strings.NewReplacer(
		exampleNetwork, network,
		"letsencrypt", acmeDirectory,
		"s3://acme-backups/", "s3://"+s3.Bucket+"/",
		"https://s3.example.net", w.store.Endpoint+" -store-ca="+w.storeCA(),
		"curl ", "curl --no-progress-meter --max-time 40 ", // It shows no meter in a terminal either.
	).Replace(step.Line)
	out, err := w.Laptop("env", "LINE="+line, "SHELL=/bin/bash", "SSL_CERT_FILE="+w.trusted, "CURL_CA_BUNDLE="+w.trusted,
		"AWS_ACCESS_KEY_ID="+s3.AccessKeyID, "AWS_SECRET_ACCESS_KEY="+s3.SecretAccessKey,
		"bash", "-c", scriptFor(step)).CombinedOutput()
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

// edit puts lines where the tutorial says in the project file.
func (w *world) edit(block string) {
	w.t.Helper()
	path := filepath.Join(w.Home(), "guestbook", "waypoint.hcl")
	project, err := os.ReadFile(path)
	must.NoError(w.t, err)
	const above = "replicas = 3\n"
	text := strings.Replace(string(project), above, above+block, 1)
	must.NoError(w.t, os.WriteFile(path, []byte(text), 0o600))
}

//go:build faults

package machines_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/machines"
	"waypoint/test/must"
)

// patience is how long a command may take, or be repeated until it prints what the page shows.
const patience = 5 * time.Minute

// operator types the commands of the troubleshooting page, on a laptop and on the machines of a cluster.
type operator struct {
	machines map[string]*machines.Machine // by the name in the prompt; the laptop has the empty name
	dir      string                       // the laptop's home directory
	standIns string                       // the path of testdata/standins.sh
	// actual holds what to type in place of the page's examples, such as the ID of a job.
	actual map[string]string
}

// meanwhile holds what a test does between the commands of a section: the steps that the page describes only in words,
// and checks. Each function runs once, before the first command that begins with its key.
type meanwhile map[string]func()

var (
	// readOnly matches the commands that change nothing. A person repeats them while the cluster settles.
	readOnly = regexp.MustCompile(`^(sudo )?(curl|df|du|journalctl|systemctl is-active|docker node ls|` +
		`waypoint( \w+)* (status|list|members|logs|inspect|check))\b`)
	// showsFailure matches how the output begins for the commands that are meant to fail.
	showsFailure = regexp.MustCompile(`^(Error: |inactive\n|1 problem found)`)
	pipeToSSH    = regexp.MustCompile(`^(.*) \| ssh root@(n\d) (.*)`)
	joinToken    = regexp.MustCompile(`wpj_[\w.-]+`)
	// needsRemote matches the jobs of troubleshooting.md. They are remote by default only after "machine init", and
	// these machines are set up by hand.
	needsRemote = regexp.MustCompile(`^waypoint (rollback|restore -newest|database (replace|destroy))\b`)
)

// follow runs all commands under a heading of the page, in order, and checks that they print what the page shows.
func (o *operator) follow(t *testing.T, heading string, pending meanwhile) {
	t.Helper()
	for _, shown := range troubleshootingCommands(t)[heading] {
		for prefix, do := range pending {
			if strings.HasPrefix(shown.Line, prefix) {
				delete(pending, prefix)
				do()
			}
		}
		command := harness.Typed{Machine: o.adapt(shown.Machine), Line: o.adapt(shown.Line), Output: o.adapt(shown.Output)}
		command.Line = needsRemote.ReplaceAllString(command.Line, "$0 -remote")
		var printed string
		attempt := func() (err error) {
			printed, err = o.typeIn(t.Context(), command)
			return err
		}
		var err error
		if readOnly.MatchString(command.Line) {
			err = harness.Until(t.Context(), patience, attempt)
		} else {
			err = attempt()
		}
		t.Logf("%s$ %s\n%s", command.Machine, command.Line, printed)
		must.NoError(t, err)
		if token := joinToken.FindString(printed); token != "" {
			o.actual[`"wpj_..."`] = `"` + token + `"`
		}
	}
	for prefix := range pending {
		t.Errorf("the section %q has no command %q", heading, prefix)
	}
}

func (o *operator) adapt(text string) string {
	var pairs []string
	for example, actual := range o.actual {
		pairs = append(pairs, example, actual)
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

// typeIn runs a command of the page, and returns what it prints. It is an error if the page shows something else, or if
// the exit code does not fit what the page shows.
func (o *operator) typeIn(ctx context.Context, command harness.Typed) (string, error) {
	const question = "[y/N] "
	script := command.Line
	piped := pipeToSSH.FindStringSubmatch(script)
	if piped != nil { // see testdata/standins.sh
		script = piped[1] + " >" + filepath.Join(o.dir, "piped")
	}
	if strings.Contains(command.Output, question+"y") { // the answer must come from a terminal
		script = `echo y | SHELL=/bin/bash script --quiet --return --command ` + quote(script+" >&3 2>&3") + ` /dev/null 3>&1 >/dev/null`
	}
	printed, err := o.shell(ctx, command.Machine, script)
	if piped != nil && err == nil {
		_, err = o.shell(ctx, piped[2], piped[3]+" <"+filepath.Join(o.dir, "piped"))
	}
	printed = strings.ReplaceAll(printed, question, question+"y\n") // as the terminal echoes it
	if failed := err != nil; failed != showsFailure.MatchString(command.Output) {
		return printed, fmt.Errorf("the exit code does not fit the page: %v\n%s", err, printed)
	}
	return printed, harness.Matches(command.Output, strings.ReplaceAll(printed, "10.78.0.", "10.0.0."))
}

// shell runs a script as root on a machine, or in the project's directory on the laptop, and returns all that it prints.
func (o *operator) shell(ctx context.Context, machine, script string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", script)
	cmd.Dir = "/"
	home := "/var/tmp"
	if machine == laptop {
		cmd.Dir = filepath.Join(o.dir, "shop")
		home = o.dir
	}
	cmd.Env = []string{
		"PATH=/usr/sbin:/usr/bin:/usr/local/bin",
		"HOME=" + home,
		"BASH_ENV=" + o.standIns,
		"START_ENGINE=" + dockerd.StartScript(),
		"DOCKER_HOST=" + os.Getenv("DOCKER_HOST"),
		"WAYPOINT_TEST_DOCKERD=" + os.Getenv("WAYPOINT_TEST_DOCKERD"), // names the engine's control group
	}
	cmd.WaitDelay = 2 * time.Second
	o.machines[machine].Enter(cmd)
	printed, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s$ %s: %w\n%s", machine, script, err, printed)
	}
	return string(printed), err
}

// run is shell for a script that is not on the page and must succeed.
func (o *operator) run(t *testing.T, machine, script string) string {
	t.Helper()
	printed, err := o.shell(t.Context(), machine, script)
	must.NoError(t, err)
	return strings.TrimSpace(printed)
}

// await repeats a script on the laptop until it succeeds and prints a match of a regular expression, which it returns.
func (o *operator) await(t *testing.T, script, pattern string) (match string) {
	t.Helper()
	within(t, t.Context(), patience, func() error {
		printed, err := o.shell(t.Context(), laptop, script)
		match = regexp.MustCompile(pattern).FindString(printed)
		if err == nil && match == "" {
			err = fmt.Errorf("%s prints nothing like %q:\n%s", script, pattern, printed)
		}
		return err
	})
	return match
}

// quote makes a text one word for the shell.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

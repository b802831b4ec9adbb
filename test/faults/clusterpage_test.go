//go:build linux

package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/faults/network"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// reader follows the page about a cluster of servers. Each host has a network, a name and folders of its own, and the
// test takes the place of ssh, sudo and systemd.
type reader struct {
	t        *testing.T
	dir      string
	hosts    map[string]*network.Host // by name; "" is the reader's computer
	services map[string]*exec.Cmd     // by host
}

var (
	remoteHost = regexp.MustCompile(`ssh (n\d) `)
	systemctl  = regexp.MustCompile(`^sudo systemctl (enable --now|start|stop) (waypoint-\w+)$`)
	execStart  = regexp.MustCompile(`(?m)^ExecStart=/usr/local/bin/(.*)`)
	// Only a report may take a moment to become what the page shows.
	report = regexp.MustCompile(`^waypoint (operator members|runner list|operator upgrade check)`)
)

func TestThePageAboutAClusterOfServersWorks(t *testing.T) {
	t.Parallel()
	page, err := harness.ReadGuide("operations/cluster.md")
	must.NoError(t, err)
	commands, err := page.Commands()
	must.NoError(t, err)

	r := newReader(t)
	for _, command := range commands {
		r.follow(*command)

		// The page asks for the same steps on n3.
		if command.Machine == "n2" || strings.Contains(command.Line, "ssh n2") {
			again := *command
			again.Machine, again.Line = strings.ReplaceAll(again.Machine, "n2", "n3"), strings.ReplaceAll(again.Line, "n2", "n3")
			r.follow(again)
		}
	}
}

func newReader(t *testing.T) *reader {
	lan, err := network.New(1)
	must.NoError(t, err)
	r := &reader{t: t, dir: t.TempDir(), hosts: map[string]*network.Host{}, services: map[string]*exec.Cmd{}}
	t.Cleanup(func() {
		for host := range r.services {
			r.stop(host)
		}
		must.NoError(t, lan.Close())
	})

	for _, name := range []string{"n1", "n2", "n3", "n4", ""} {
		r.hosts[name], err = lan.Add("host " + name)
		must.NoError(t, err)
		etc := r.local(name, "/etc/waypoint")
		must.NoError(t, os.MkdirAll(etc, 0o700))
		for _, file := range []string{"server.hcl", "runner.hcl"} {
			must.NoError(t, os.WriteFile(filepath.Join(etc, file), []byte(r.local(name, r.example(file))), 0o600))
		}
	}
	must.NoError(t, os.Symlink(filepath.Join(binDir, "waypoint"), filepath.Join(r.dir, "waypoint-new")))
	return r
}

// example returns a file that a package installs.
func (r *reader) example(name string) string {
	text, err := os.ReadFile(filepath.Join("../../examples/systemd", name))
	must.NoError(r.t, err)
	return string(text)
}

// local gives a text the paths of a host, and the addresses and the user of the test.
func (r *reader) local(host, text string) string {
	return strings.NewReplacer(
		"/etc/waypoint", filepath.Join(r.dir, host, "etc"), "/var/lib/waypoint", filepath.Join(r.dir, host, "data"),
		"10.0.0.1", r.hosts["n1"].Addr(), "ssh "+host+" ", "", "sudo ", "", " -o waypoint", "",
	).Replace(text)
}

func (r *reader) command(ctx context.Context, host, line string) *exec.Cmd {
	script := "hostname " + host + " >/dev/null; " + line
	cmd := exec.CommandContext(ctx, "unshare", "--uts", "bash", "-o", "pipefail", "-ec", script)
	cmd.Dir = r.dir
	cmd.Env = []string{"HOME=" + filepath.Join(r.dir, host), "PATH=" + binDir + ":" + os.Getenv("PATH")}
	r.hosts[host].Enter(cmd)
	return cmd
}

func (r *reader) follow(typed harness.Typed) {
	r.t.Logf("%s$ %s", typed.Machine, typed.Line)
	if words := systemctl.FindStringSubmatch(typed.Line); words != nil && words[1] == "stop" {
		r.stop(typed.Machine)
		return
	} else if words != nil {
		r.start(typed.Machine, words[2])
		return
	}

	filesOf := typed.Machine
	if words := remoteHost.FindStringSubmatch(typed.Line); words != nil {
		filesOf = words[1]
	}
	run := func() error {
		printed, err := r.command(r.t.Context(), typed.Machine, r.local(filesOf, typed.Line)).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s", err, printed)
		}
		return harness.Matches(typed.Output, string(printed))
	}

	if report.MatchString(typed.Line) {
		must.NoError(r.t, harness.Until(r.t.Context(), time.Minute, run))
	} else {
		must.NoError(r.t, run())
	}
}

// start runs the command of a unit, and returns when it is ready, as systemd does.
func (r *reader) start(host, unit string) {
	line := execStart.FindStringSubmatch(r.example(unit + ".service"))[1]
	line = "set -a; [ ! -e /etc/waypoint/runner.env ] || . /etc/waypoint/runner.env; exec " + line
	cmd := r.command(context.WithoutCancel(r.t.Context()), host, r.local(host, line))
	log := &wait.Buffer{}
	cmd.Stdout, cmd.Stderr = log, log
	must.NoError(r.t, cmd.Start())
	r.services[host] = cmd

	must.NoError(r.t, harness.Until(r.t.Context(), time.Minute, func() error {
		if printed := log.String(); !strings.Contains(printed, "Press Ctrl-C") && !strings.Contains(printed, "ready for jobs") {
			return errors.New("it is not ready:\n" + printed)
		}
		return nil
	}))
}

func (r *reader) stop(host string) {
	cmd := r.services[host]
	delete(r.services, host)
	if err := errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
		r.t.Errorf("stop the service on %s: %v\n%s", host, err, cmd.Stdout)
	}
}

package packages

import (
	"context"
	_ "embed" // for the script
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"waypoint/internal/pace"
	"waypoint/internal/subprocess"
)

//go:embed apt.sh
var script []byte

const (
	unit    = "waypoint-packages.service"
	workDir = "/run/waypoint-packages"
)

// step is the only argument of the script.
type step string

const (
	list    step = "list"
	refresh step = "refresh"
	install step = "install"
)

// runAPT runs a step, and returns APT's simulation of the next upgrade. The step has a unit of its own, because
// packages need rights that the machine service lacks, and because a restart of the service must not interrupt dpkg.
func runAPT(ctx context.Context, what step) (string, error) {
	if err := awaitUnit(ctx); err != nil {
		return "", err
	}
	path := filepath.Join(workDir, "apt.sh")
	if err := errors.Join(os.RemoveAll(workDir), os.Mkdir(workDir, 0o700), os.WriteFile(path, script, 0o600)); err != nil {
		return "", err
	}
	limit := "12min"
	if what == install {
		limit = "45min"
	}
	output, err := command(ctx, "systemd-run", "--unit="+unit, "--collect", "--property=RuntimeMaxSec="+limit,
		"--property=WorkingDirectory="+workDir, "/bin/sh", path, string(what))
	if err != nil {
		return "", fmt.Errorf("systemd-run: %w: %s", err, output)
	}
	if err := awaitUnit(ctx); err != nil {
		return "", err
	}
	pending, err := os.ReadFile(filepath.Join(workDir, "pending"))
	if err != nil {
		log, _ := os.ReadFile(filepath.Join(workDir, "log")) // Without a log, the error points to the journal.
		return "", errorIn(string(log))
	}
	return string(pending), nil
}

// awaitUnit waits until no step runs. It polls, because an update of systemd or D-Bus would break a connection.
func awaitUnit(ctx context.Context) error {
	for range pace.Attempts(ctx, time.Second) {
		state, _ := command(ctx, "systemctl", "is-active", unit) // The command fails for every state but "active".
		if state == "inactive" || state == "failed" {
			return nil
		}
	}
	return ctx.Err()
}

func command(ctx context.Context, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = subprocess.Environ(nil)
	output, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(output)), err
}

// errorIn returns the errors of APT and dpkg in the output of a step that has failed.
func errorIn(log string) error {
	var lines []string
	for line := range strings.Lines(log) {
		if text, isError := strings.CutPrefix(line, "E: "); isError || strings.HasPrefix(line, "dpkg: error") {
			lines = append(lines, strings.TrimRight(text, ":\r\n"))
		}
	}
	if len(lines) == 0 {
		return fmt.Errorf(`APT has not finished: see "journalctl -u %s" and /var/log/apt/term.log`, unit)
	}
	return errors.New(strings.Join(lines, "; "))
}

// parsePending returns the sorted names of the packages in a simulation. A package whose installation was interrupted
// has only a line "Conf". The lines look like "Inst libc6 [2.36-9] (2.36-10 Debian-Security:12/stable-security [amd64])".
func parsePending(simulation string) (all, security []string) {
	for line := range strings.Lines(simulation) {
		words := strings.Fields(line)
		if len(words) < 2 || (words[0] != "Inst" && words[0] != "Conf") {
			continue
		}
		all = append(all, words[1])
		_, sources, _ := strings.Cut(line, "(")
		sources, _, _ = strings.Cut(sources, "[")
		if strings.Contains(strings.ToLower(sources), "-security") {
			security = append(security, words[1])
		}
	}
	slices.Sort(all)
	slices.Sort(security)
	return slices.Compact(all), slices.Compact(security)
}

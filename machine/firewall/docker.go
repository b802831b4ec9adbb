package firewall

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

// DockerRules puts Docker's own rules back after they were flushed, as each restart of nftables.service does. Without
// them, containers reach nothing outside. Docker itself writes them only when it starts, which stops all containers.
//
// The zero value is ready for use by one goroutine at a time.
type DockerRules struct {
	kept map[string]dockerTable // by the program and the name of the table
}

// Keep remembers the rules that Docker has now, and restores the tables that have lost all of them. It reports whether
// there was such a table.
func (d *DockerRules) Keep(ctx context.Context) (hasRestored bool, err error) {
	if d.kept == nil {
		d.kept = map[string]dockerTable{}
	}

	for _, program := range []string{"iptables", "ip6tables"} {
		saved, saveErr := xtables(ctx, "", program+"-save")
		if saveErr != nil {
			continue // The machine lacks the program or the protocol, and so has no such rules.
		}

		present := parseDockerTables(saved)
		for _, name := range []string{"raw", "mangle", "nat", "filter"} {
			key := program + " " + name
			switch {
			case len(present[name].rules) > 0:
				d.kept[key] = present[name]
			case len(d.kept[key].rules) > 0 && isFlushed(present):
				_, restoreErr := xtables(ctx, d.kept[key].script(name), program+"-restore", "--noflush", "--wait")
				hasRestored, err = true, errors.Join(err, restoreErr)
			default:
				delete(d.kept, key) // Docker has removed the last one itself.
			}
		}
	}
	return hasRestored, err
}

// isFlushed reports whether a table is empty in which Docker has rules as long as it runs.
func isFlushed(tables map[string]dockerTable) bool {
	return len(tables["nat"].rules) == 0 || len(tables["filter"].rules) == 0
}

// dockerTable is Docker's part of a table, as lines of iptables-save.
type dockerTable struct{ chains, rules []string }

// dockerWords matches a line with one of Docker's chains or bridges.
var dockerWords = regexp.MustCompile(`[ :]DOCKER\b|-[io] (docker0|docker_gwbridge|br-[0-9a-f]{12})\b`)

// parseDockerTables reads the output of iptables-save.
func parseDockerTables(saved string) map[string]dockerTable {
	tables := map[string]dockerTable{}
	var name string
	var foreign []string // the other chains of the table, to which no rule can jump after a flush
	for line := range strings.Lines(saved) {
		table, words := tables[name], strings.Fields(line)
		isForeign := func(word string) bool { return slices.Contains(foreign, word) }
		switch {
		case strings.HasPrefix(line, "*"):
			name, foreign = words[0][1:], nil
			continue
		case strings.HasPrefix(line, ":DOCKER"), strings.HasPrefix(line, ":FORWARD DROP"):
			table.chains = append(table.chains, line) // Without that policy, the machine would be a router for strangers.
		case strings.HasPrefix(line, ":") && slices.Contains(words, "-"):
			foreign = append(foreign, words[0][1:])
		case strings.HasPrefix(line, "-A ") && dockerWords.MatchString(line) && !slices.ContainsFunc(words, isForeign):
			table.rules = append(table.rules, line)
		}
		tables[name] = table
	}
	return tables
}

// script returns the input for iptables-restore. The rules come before those that somebody has loaded since the flush.
func (t dockerTable) script(name string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%s\n%s", name, strings.Join(t.chains, ""))
	for _, rule := range slices.Backward(t.rules) {
		b.WriteString("-I" + strings.TrimPrefix(rule, "-A"))
	}
	return b.String() + "COMMIT\n"
}

func xtables(ctx context.Context, input, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, nftTimeout)
	defer cancel()

	var complaint bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &complaint
	output, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", program, err, bytes.TrimSpace(complaint.Bytes()))
	}
	return string(output), nil
}

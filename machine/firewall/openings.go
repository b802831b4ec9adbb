package firewall

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

const frontendTimeout = 30 * time.Second

// Frontend is ufw or firewalld. What they drop stays dropped whatever this package's table accepts, so the ports of
// apps must be opened in their own rules.
type Frontend struct {
	name string
	run  func(ctx context.Context, args ...string) (output string, err error)
}

const (
	ufw       = "ufw"
	firewalld = "firewall-cmd"
)

// FindFrontend returns firewalld if it is running, or else ufw if it is installed, or else nil. An inactive ufw gets
// the rules too, so that enabling it later closes no port of an app.
func FindFrontend(ctx context.Context) *Frontend {
	if _, err := runFrontend(ctx, firewalld, "--state"); err == nil {
		return &Frontend{name: firewalld, run: runFrontend}
	}
	if _, err := exec.LookPath(ufw); err == nil {
		return &Frontend{name: ufw, run: runFrontend}
	}
	return nil
}

func runFrontend(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, frontendTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = append(cmd.Environ(), "LC_ALL=C")
	output, err := cmd.CombinedOutput()
	if err != nil {
		firstLine, _, _ := strings.Cut(string(output), "\n")
		return "", fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, firstLine)
	}
	return string(output), nil
}

// Follow opens the wanted TCP ports to everybody, and closes those of added that are no longer wanted. Added are the
// ports that earlier calls have opened, and save must keep that list for later calls. A port for which an admin has
// made a rule is neither opened nor closed.
func (f *Frontend) Follow(ctx context.Context, wanted, added []uint16, save func(added []uint16) error) error {
	present, err := f.ports(ctx)
	if err != nil {
		return err
	}
	added = slices.Clone(added)
	for _, port := range slices.Clone(added) {
		if slices.Contains(wanted, port) {
			continue
		}
		if err := f.change(ctx, port, false); err != nil {
			return err
		}
		added = slices.DeleteFunc(added, func(other uint16) bool { return other == port })
		if err := save(added); err != nil {
			return err
		}
	}
	for _, port := range wanted {
		if slices.Contains(present, port) {
			continue
		}
		// The port is saved first, so that an interruption leaves no rule that nobody would remove.
		if !slices.Contains(added, port) {
			added = append(added, port)
		}
		if err := save(added); err != nil {
			return err
		}
		if err := f.change(ctx, port, true); err != nil {
			return err
		}
	}
	return nil
}

// ports returns the single TCP ports for which the saved rules say something about all clients.
func (f *Frontend) ports(ctx context.Context) ([]uint16, error) {
	if f.name == firewalld {
		output, err := f.run(ctx, firewalld, "--permanent", "--list-ports")
		return tcpPorts(strings.Fields(output)), err
	}
	output, err := f.run(ctx, ufw, "show", "added")
	var words []string
	for line := range strings.Lines(output) {
		// A line is like "ufw allow 2222/tcp comment 'Waypoint'". The action may also be "deny" or "limit".
		if fields := strings.Fields(line); len(fields) >= 3 && fields[0] == ufw {
			words = append(words, fields[2])
		}
	}
	return tcpPorts(words), err
}

// tcpPorts returns the ports of words such as "2222/tcp" and "2222", and ignores all other words.
func tcpPorts(words []string) (ports []uint16) {
	for _, word := range words {
		if number, err := strconv.ParseUint(strings.TrimSuffix(word, "/tcp"), 10, 16); err == nil {
			ports = append(ports, uint16(number))
		}
	}
	return ports
}

// change adds or removes the rule for a port. Both may be repeated.
func (f *Frontend) change(ctx context.Context, port uint16, open bool) error {
	rule := fmt.Sprintf("%d/tcp", port)
	if f.name == ufw {
		args := []string{ufw, "delete", "allow", rule}
		if open {
			args = []string{ufw, "allow", rule, "comment", "Waypoint app"}
		}
		_, err := f.run(ctx, args...)
		return err
	}
	option := "--remove-port=" + rule
	if open {
		option = "--add-port=" + rule
	}
	// The change is made twice, because reloading the saved rules would drop the operator's temporary ones.
	if _, err := f.run(ctx, firewalld, option); err != nil {
		return err
	}
	_, err := f.run(ctx, firewalld, "--permanent", option)
	return err
}

package btrfs

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
)

// findProgram also looks in the directories that only root has in its PATH.
func findProgram(name string) (string, error) {
	for _, candidate := range []string{name, "/usr/sbin/" + name, "/sbin/" + name} {
		path, err := exec.LookPath(candidate)
		if err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("the program %s is missing: install the package btrfs-progs", name)
}

// findReceiver returns the path of the program btrfs, and whether it knows the command that makes a hole.
func findReceiver(ctx context.Context) (path string, punchesHoles bool, err error) {
	path, err = findProgram("btrfs")
	if err != nil {
		return "", false, err
	}
	output, err := exec.CommandContext(ctx, path, "--version").Output()
	if err != nil {
		return "", false, fmt.Errorf("run %s --version: %w", path, err)
	}
	return path, isAtLeast(strings.TrimPrefix(string(output), "btrfs-progs v"), 6, 0), nil
}

// isAtLeast reports whether text begins with the given version or a later one.
func isAtLeast(text string, major, minor int) bool {
	var hasMajor, hasMinor int
	if _, err := fmt.Sscanf(text, "%d.%d", &hasMajor, &hasMinor); err != nil {
		return false
	}
	return hasMajor > major || hasMajor == major && hasMinor >= minor
}

// runProgram runs the program btrfs. Unlike a call to the kernel, that can be ended in the middle of long work.
func (s *Store) runProgram(ctx context.Context, args ...string) error {
	output, err := exec.CommandContext(ctx, s.receiver, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("btrfs %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(output)))
	}
	return nil
}

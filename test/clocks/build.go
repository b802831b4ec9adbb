package clocks

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"waypoint/test/must"
)

// buildLibrary returns the library to preload. The compiler's warnings and its analyzer are the linter of its source.
func buildLibrary(t testing.TB) []byte {
	t.Helper()
	source, err := hostFiles.ReadFile("host/preload.c")
	must.NoError(t, err)
	path := filepath.Join(t.TempDir(), "preload.so")
	gcc := exec.CommandContext(t.Context(), "gcc", "-Wall", "-Wextra", "-Werror", "-fanalyzer",
		"-O2", "-shared", "-fPIC", "-fno-stack-protector", "-o", path, "-x", "c", "-")
	gcc.Stdin = bytes.NewReader(source)
	run(t, gcc)
	library, err := os.ReadFile(path)
	must.NoError(t, err)
	return library
}

// Edit replaces a text in a source file for one build. The file itself stays as it is.
type Edit struct {
	File     string // from the module's root
	Old, New string
}

const installer = `package main

import "waypoint/test/clocks/shifted"

func init() { shifted.Install() }
`

// sinceBoot is needed because the cluster's time asks the kernel directly.
const sinceBoot = `package consensus

import "time"

var processStart = time.Now()

func sinceBoot() time.Duration { return time.Since(processStart) }
`

// Build builds programs of the module into dir, with clocks that follow a file. It must be called within the module.
// The programs are named by their folders, such as "cmd/waypoint".
func Build(t testing.TB, dir string, edits []Edit, programs ...string) {
	t.Helper()
	root := run(t, exec.CommandContext(t.Context(), "go", "list", "-m", "-f={{.Dir}}"))
	sources := map[string]string{"cluster/consensus/sinceboot.go": sinceBoot}
	for _, program := range programs {
		sources[program+"/shifted.go"] = installer
	}
	for _, edit := range edits {
		sources[edit.File] = edited(t, root, sources[edit.File], edit)
	}
	overlay := writeOverlay(t, root, sources)
	for _, program := range programs {
		tags := ""
		if program == "cmd/waypoint-entrypoint" {
			tags = "grpcnotrace"
		}
		build := exec.CommandContext(t.Context(), "go", "build", "-C", root, "-trimpath", "-tags="+tags, "-overlay="+overlay,
			"-ldflags=-s -w -checklinkname=0", "-o", dir+"/", "./"+program)
		build.Env = append(os.Environ(), "CGO_ENABLED=0")
		run(t, build)
	}
}

// edited applies an edit to a source, or to the file if the source is empty.
func edited(t testing.TB, root, source string, edit Edit) string {
	t.Helper()
	if source == "" {
		content, err := os.ReadFile(filepath.Join(root, edit.File))
		must.NoError(t, err)
		source = string(content)
	}
	if strings.Count(source, edit.Old) != 1 {
		t.Fatalf("%s must have %q exactly once", edit.File, edit.Old)
	}
	return strings.Replace(source, edit.Old, edit.New, 1)
}

// writeOverlay returns the path of a file that makes the toolchain read these sources in place of the module's.
func writeOverlay(t testing.TB, root string, sources map[string]string) string {
	t.Helper()
	dir, replacements := t.TempDir(), map[string]string{}
	for name, source := range sources {
		path := filepath.Join(dir, strconv.Itoa(len(replacements)))
		must.NoError(t, os.WriteFile(path, []byte(source), 0o600))
		replacements[filepath.Join(root, name)] = path
	}
	content, err := json.Marshal(map[string]any{"Replace": replacements})
	must.NoError(t, err)
	overlay := filepath.Join(dir, "overlay.json")
	must.NoError(t, os.WriteFile(overlay, content, 0o600))
	return overlay
}

func run(t testing.TB, cmd *exec.Cmd) string {
	t.Helper()
	var complaints strings.Builder
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, &complaints)
	}
	return strings.TrimSpace(string(out))
}

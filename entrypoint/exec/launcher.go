package exec

import (
	"os"
	"path/filepath"
	"strings"

	"waypoint/entrypoint/child"
)

// withLauncher returns a command that runs argv with the variables that buildpacks have given the app, such as the
// PATH of its interpreter. Only the launcher of buildpacks sets those variables. In other images, and for the
// launcher itself, its process types and the entrypoint's own program, withLauncher returns argv.
// root is "/" except in tests.
func withLauncher(root string, env, argv []string) []string {
	exists := func(path string) bool {
		_, err := os.Stat(filepath.Join(root, path))
		return err == nil
	}
	const launcher = "/cnb/lifecycle/launcher"
	if child.Getenv(env, "CNB_LAYERS_DIR") == "" || !exists(launcher) {
		return argv
	}
	name := argv[0]
	isLauncher := name == "launcher" || strings.HasPrefix(name, "/cnb/")
	isProcessType := filepath.Base(name) == name && exists("/cnb/process/"+name)
	if isLauncher || isProcessType || name == "/proc/self/exe" {
		return argv
	}
	if !exists("/bin/bash") {
		return append([]string{launcher, "--"}, argv...)
	}
	// Only for a script does the launcher read the profile.d files, in which older buildpacks set variables.
	script := "exec --"
	for _, arg := range argv {
		script += " '" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
	}
	return []string{launcher, script}
}

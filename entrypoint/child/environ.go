package child

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"waypoint/api/entrypointpb"
)

// defaultPath is where commands are looked up without a PATH, as shells do.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Environ returns the container's environment with the configuration's
// variables added. Where both set a variable, the configuration wins, so that
// "config set" can change what an image has fixed. Variables that no process can
// have are left out and returned in invalid.
func Environ(base []string, vars []*entrypointpb.EnvVar) (env, invalid []string) {
	set := make(map[string]string, len(vars))
	for _, v := range vars {
		name := v.GetName()
		if name == "" || strings.ContainsAny(name, "=\x00") || strings.ContainsRune(v.GetValue(), 0) {
			invalid = append(invalid, name)
			continue
		}
		set[name] = v.GetValue()
	}
	for _, kv := range base {
		name, _, _ := strings.Cut(kv, "=")
		if _, ok := set[name]; !ok {
			env = append(env, kv)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(set)) {
		env = append(env, name+"="+set[name])
	}
	return env, invalid
}

// Getenv returns the value of a variable in env; the last one of a name counts.
func Getenv(env []string, name string) string {
	for _, kv := range slices.Backward(env) {
		if k, v, ok := strings.Cut(kv, "="); ok && k == name {
			return v
		}
	}
	return ""
}

// LookPath finds a command as a shell with this environment would.
func LookPath(env []string, command string) (string, error) {
	if strings.Contains(command, "/") {
		return command, nil
	}
	path := Getenv(env, "PATH")
	path = cmp.Or(path, defaultPath)
	result := fs.ErrNotExist
	for _, dir := range filepath.SplitList(path) {
		candidate := filepath.Join(dir, command)
		if !filepath.IsAbs(candidate) {
			candidate = "./" + candidate
		}
		info, err := os.Stat(candidate)
		switch {
		case err != nil || info.IsDir():
		case info.Mode()&0o111 == 0:
			result = fs.ErrPermission
		default:
			return candidate, nil
		}
	}
	return "", &lookupError{command: command, err: result}
}

// lookupError says why a command is not in the PATH, in the words of a shell.
type lookupError struct {
	command string
	err     error // fs.ErrNotExist or fs.ErrPermission
}

func (e *lookupError) Error() string {
	if errors.Is(e.err, fs.ErrPermission) {
		return e.command + ": permission denied"
	}
	return e.command + ": command not found"
}

func (e *lookupError) Unwrap() error { return e.err }

package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"waypoint/errs"
)

// The flags that change the shells' configuration. They stand in place of a command.
const (
	installFlag   = "autocomplete-install"
	uninstallFlag = "autocomplete-uninstall"
)

const (
	bashCompletion = "complete -C %s waypoint"
	zshCompletion  = "complete -o nospace -C %s waypoint"
	zshInit        = "autoload -U +X bashcompinit && bashcompinit"
	fishCompletion = `function __complete_waypoint
    set -lx COMP_LINE (commandline -cp)
    test -z (commandline -ct)
    and set COMP_LINE "$COMP_LINE "
    %s
end
complete -f -c waypoint -a "(__complete_waypoint)"`
)

// shellConfig is a file that sets up the completion of one shell.
type shellConfig struct {
	path string
	text string // the lines that set up the completion
	own  bool   // the file has nothing but these lines, so uninstalling removes it
}

// shellConfigs returns the files of the shells that the user has configured.
func shellConfigs(env *Env, program string) ([]shellConfig, error) {
	home := env.Getenv("HOME")
	if home == "" {
		return nil, errs.New(errs.Invalid, "HOME is not set: set it to the directory with your shell's configuration")
	}
	exists := func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	}
	var found []shellConfig
	for _, name := range []string{".bashrc", ".bash_profile", ".bash_login", ".profile"} {
		if path := filepath.Join(home, name); exists(path) {
			found = append(found, shellConfig{path: path, text: fmt.Sprintf(bashCompletion, program)})
			break
		}
	}
	if path := filepath.Join(home, ".zshrc"); exists(path) {
		found = append(found, shellConfig{path: path, text: zshInit + "\n" + fmt.Sprintf(zshCompletion, program)})
	}
	config := env.Getenv("XDG_CONFIG_HOME")
	if config == "" {
		config = filepath.Join(home, ".config")
	}
	if fish := filepath.Join(config, "fish"); exists(fish) {
		found = append(found, shellConfig{
			path: filepath.Join(fish, "completions", "waypoint.fish"),
			text: fmt.Sprintf(fishCompletion, program),
			own:  true,
		})
	}
	if len(found) == 0 {
		return nil, errs.New(errs.NotFound, "no configuration of bash, zsh or fish in %s: create one, for example %s",
			home, filepath.Join(home, ".bashrc"))
	}
	return found, nil
}

// changeCompletion adds the completion to the shells' configuration, or removes it.
func changeCompletion(env *Env, install bool) error {
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find the path of this program: %w", err)
	}
	configs, err := shellConfigs(env, program)
	if err != nil {
		return err
	}
	reported := false
	for _, c := range configs {
		before, after, err := c.change(install)
		if err != nil {
			return fmt.Errorf("change the shell completion: %w", err)
		}
		switch {
		case before == after && install:
			fmt.Fprintf(env.Stdout, "%s already has shell completion.\n", c.path)
		case before == after:
			continue
		case install:
			fmt.Fprintf(env.Stdout, "Added shell completion to %s. Open a new shell to use it.\n", c.path)
		default:
			fmt.Fprintf(env.Stdout, "Removed shell completion from %s. Shells that are already open keep it.\n", c.path)
		}
		reported = true
	}
	if !reported {
		fmt.Fprintln(env.Stdout, "Shell completion is not installed.")
	}
	return nil
}

// change installs or uninstalls the completion in the file, and returns the file's text before and after. It writes
// the file in place instead of replacing it, because the file may be a link.
func (c shellConfig) change(install bool) (before, after string, err error) {
	raw, err := os.ReadFile(c.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", "", err
	}
	before = string(raw)
	if !c.own {
		after = withoutCompletion(strings.ReplaceAll(before, c.text+"\n", ""))
	}
	if install {
		if strings.Contains("\n"+before, "\n"+c.text+"\n") {
			return before, before, nil
		}
		if after != "" && !strings.HasSuffix(after, "\n") {
			after += "\n"
		}
		after += c.text + "\n"
	}
	switch {
	case before == after:
		return before, after, nil
	case after == "" && c.own:
		return before, after, os.Remove(c.path)
	}
	if err := os.MkdirAll(filepath.Dir(c.path), 0o755); err != nil {
		return "", "", err
	}
	return before, after, os.WriteFile(c.path, []byte(after), 0o644)
}

// withoutCompletion removes lines that set up the completion for another path of this
// program.
func withoutCompletion(text string) string {
	lines := slices.DeleteFunc(strings.SplitAfter(text, "\n"), func(line string) bool {
		line = strings.TrimSpace(line)
		return strings.HasPrefix(line, "complete ") && strings.HasSuffix(line, " waypoint")
	})
	return strings.Join(lines, "")
}

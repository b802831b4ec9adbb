package limits

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"waypoint/internal/slice"
	"waypoint/machine/cgroup"
)

// The services of a swarm cannot choose their parent group, so the slice must be the default of the Docker daemon.

const (
	configFile = "/etc/docker/daemon.json"
	pidFile    = "/var/run/docker.pid"
	// outdatedFile is a copy of pidFile for a daemon that has started before configFile got the slice. The setup of a
	// machine reads it too.
	outdatedFile = "/run/waypoint-docker-outdated"
)

// parentState says where Docker starts containers.
type parentState int

const (
	parentUnknown parentState = iota // Docker does not run.
	parentSlice
	parentPending // It uses the slice after its next start.
	parentOther
)

// daemon is the Docker daemon of a machine.
type daemon struct {
	root      string // comes before all paths
	isUnified bool   // the machine has only version 2 of control groups
}

func ownDaemon() daemon { return daemon{isUnified: cgroup.IsUnified()} }

// dockerFlags are the flags of the daemon that concern control groups.
type dockerFlags struct{ Parent, Driver, ConfigFile string }

func parseFlags(args []string) (flags dockerFlags) {
	for i, arg := range args {
		name, value, hasValue := strings.Cut(arg, "=")
		if !hasValue && i+1 < len(args) {
			value = args[i+1]
		}
		switch name {
		case "--cgroup-parent":
			flags.Parent = value
		case "--config-file":
			flags.ConfigFile = value
		case "--exec-opt":
			flags.Driver = cmp.Or(driverIn(value), flags.Driver)
		}
	}
	return flags
}

// driverIn returns the cgroup driver that the daemon's exec options name, or "".
func driverIn(options ...string) (driver string) {
	for _, option := range options {
		name, value, _ := strings.Cut(option, "=")
		if strings.EqualFold(strings.TrimSpace(name), "native.cgroupdriver") {
			driver = strings.TrimSpace(value)
		}
	}
	return driver
}

// dockerConfig is the daemon's configuration file.
type dockerConfig struct {
	Parent      *string  `json:"cgroup-parent"`
	ExecOptions []string `json:"exec-opts"`

	text string
}

func readConfig(path string) (dockerConfig, error) {
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return dockerConfig{}, err
	}
	config := dockerConfig{text: string(text)}
	if strings.TrimSpace(config.text) == "" {
		config.text = "{}\n"
	}
	if json.Unmarshal([]byte(config.text), &config) != nil || !strings.Contains(config.text, "{") {
		return config, fmt.Errorf("%s is not a valid configuration of Docker: correct it", path)
	}
	return config, nil
}

// withParent returns the file's text with a parent, and otherwise as it is. The script stop-services.sh undoes that.
func (c dockerConfig) withParent(parent string) string {
	if c.Parent != nil {
		return strings.ReplaceAll(c.text, strconv.Quote(*c.Parent), strconv.Quote(parent))
	}
	before, after, _ := strings.Cut(c.text, "{")
	separator := ","
	if strings.TrimSpace(after) == "}" {
		separator = "\n"
	}
	return fmt.Sprintf("%s{\n  \"cgroup-parent\": %q%s%s", before, parent, separator, after)
}

// configure makes the slice the daemon's default parent, unless an admin has chosen a parent. Flags are those of the
// daemon's last run, and are updated if it runs.
func (d daemon) configure(flags *dockerFlags) (parentState, error) {
	pid, _ := os.ReadFile(d.root + pidFile) // These files are missing while the daemon is stopped.
	commandLine, _ := os.ReadFile(d.root + "/proc/" + strings.TrimSpace(string(pid)) + "/cmdline")
	isRunning := len(pid) > 0 && len(commandLine) > 0
	if isRunning {
		*flags = parseFlags(strings.Split(string(commandLine), "\x00"))
	}
	path := cmp.Or(flags.ConfigFile, configFile)
	config, err := readConfig(d.root + path)
	if err != nil {
		return parentUnknown, err
	}
	wanted := slice.ContainersPath
	if driver := cmp.Or(flags.Driver, driverIn(config.ExecOptions...)); driver == "systemd" || driver == "" && d.isUnified {
		wanted = slice.Containers
	}
	current := flags.Parent
	if config.Parent != nil {
		current = *config.Parent
	}
	isSlice := current == slice.Containers || current == slice.ContainersPath
	switch {
	case current == wanted:
	case flags.Parent != "", config.Parent != nil && !isSlice:
		return parentOther, nil
	case !isRunning && !isSlice:
		// The daemon refuses to start with a setting that is also a flag, and only a running daemon shows its flags.
	case path != configFile:
		return parentOther, fmt.Errorf(`set "cgroup-parent": %q in %s, and reboot the machine`, wanted, path)
	default:
		err := writeFile(d.root+outdatedFile, string(pid))
		if err == nil {
			err = writeFile(d.root+path, config.withParent(wanted))
		}
		if err != nil {
			return parentOther, fmt.Errorf("set Docker's cgroup-parent: %w", err)
		}
	}
	if !isRunning {
		return parentUnknown, nil
	}
	if outdated, _ := os.ReadFile(d.root + outdatedFile); string(outdated) == string(pid) {
		return parentPending, nil
	}
	return parentSlice, nil
}

package dockerfile

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/internal/statedir"
	"waypoint/runner/plugin/docker/engine"
)

// Auth is the login to the registry of images in FROM. Email is accepted, but not needed.
type Auth struct {
	Hostname      string `hcl:"hostname,optional"`      // of the registry, such as "ghcr.io" or "docker.io"; without it the block has no effect
	ServerAddress string `hcl:"serverAddress,optional"` // the same as hostname
	Username      string `hcl:"username,optional"`
	Password      string `hcl:"password,optional"`
	Auth          string `hcl:"auth,optional"` // base64 of "username:password"
	IdentityToken string `hcl:"identityToken,optional"`
	RegistryToken string `hcl:"registryToken,optional"`
	Email         string `hcl:"email,optional"`
}

// key returns the registry as the Docker CLI's configuration names it, or "".
func (a *Auth) key() string {
	host := strings.TrimPrefix(strings.TrimPrefix(cmp.Or(a.Hostname, a.ServerAddress), "https://"), "http://")
	host, _, _ = strings.Cut(host, "/")
	if slices.Contains([]string{"docker.io", "index.docker.io", "registry-1.docker.io"}, host) {
		return "https://index.docker.io/v1/"
	}
	return host
}

// logIn adds a variable to env with which the Docker CLI has this login besides its own, until remove is called. The block may be nil.
func (a *Auth) logIn(env map[string]string, output io.Writer) (remove func() error, err error) {
	if a == nil || a.key() == "" {
		if a != nil { // a guess could send the password to another registry
			fmt.Fprintln(output, "warning: the auth block has no effect without the hostname of its registry")
		}
		return func() error { return nil }, nil
	}
	temp, err := statedir.NewTemp("login")
	if err != nil {
		return nil, err
	}
	if err := a.writeConfig(engine.ConfigDir(), temp.Path); err != nil {
		return nil, errors.Join(errs.New(errs.Invalid, "give the login to the Docker CLI: %w", err), temp.Remove())
	}
	env["DOCKER_CONFIG"] = temp.Path
	return temp.Remove, nil
}

// writeConfig fills a directory with links to the CLI's contexts and plugins, and with its configuration and the login.
func (a *Auth) writeConfig(from, to string) error {
	const name = "config.json"
	var config map[string]any
	if from != "" {
		from, err := filepath.Abs(from)
		if err != nil {
			return err
		}
		entries, _ := os.ReadDir(from) // the CLI works without it
		for _, entry := range entries {
			if entry.Name() == name {
				config, err = readConfig(filepath.Join(from, name))
			} else {
				err = os.Symlink(filepath.Join(from, entry.Name()), filepath.Join(to, entry.Name()))
			}
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	login := map[string]string{"auth": a.Auth, "identitytoken": a.IdentityToken, "registrytoken": a.RegistryToken}
	if a.Username != "" {
		login["auth"] = base64.StdEncoding.EncodeToString([]byte(a.Username + ":" + a.Password))
	}
	if config == nil {
		config = map[string]any{}
	}
	for section, value := range map[string]any{"auths": login, "credHelpers": ""} { // no helper: the file counts, not a credential store
		entries, _ := config[section].(map[string]any)
		if entries == nil {
			entries = map[string]any{}
		}
		entries[a.key()], config[section] = value, entries
	}
	text, err := json.Marshal(config)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(to, name), text, 0o600)
}

// readConfig reads the configuration file of the Docker CLI.
func readConfig(path string) (map[string]any, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var config map[string]any
	err = json.Unmarshal(text, &config)
	return config, err
}

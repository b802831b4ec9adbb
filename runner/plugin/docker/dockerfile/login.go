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
	"waypoint/runner/engine"
)

// Auth has a login to the registry of the images in the Dockerfile's FROM instructions. It is used in addition to the
// logins of the runner's Docker CLI.
type Auth struct {
	// Hostname is the registry that the login is for, such as `"ghcr.io"` or `"docker.io"`. The default is
	// `serverAddress`. If neither is set, the block is ignored with a warning.
	Hostname string `hcl:"hostname,optional"`
	// ServerAddress is another name for `hostname`. It has no default.
	ServerAddress string `hcl:"serverAddress,optional"`
	// Username is the user name for the registry. It has no default.
	Username string `hcl:"username,optional"`
	// Password is the password or access token for the registry. It has no default.
	Password string `hcl:"password,optional"`
	// Auth is `USERNAME:PASSWORD` in base64, as an alternative to these two attributes. It has no default.
	Auth string `hcl:"auth,optional"`
	// IdentityToken is a refresh token, for which the registry gives out access tokens. It has no default.
	IdentityToken string `hcl:"identityToken,optional"`
	// RegistryToken is a bearer token that is sent to the registry as it is. It has no default.
	RegistryToken string `hcl:"registryToken,optional"`
	// Email is accepted but ignored.
	Email string `hcl:"email,optional"`
}

// registryKey returns the name that the registry has in the Docker CLI's configuration, or "" if the block names none.
func (a *Auth) registryKey() string {
	address := cmp.Or(a.Hostname, a.ServerAddress)
	address = strings.TrimPrefix(address, "https://")
	address = strings.TrimPrefix(address, "http://")
	host, _, _ := strings.Cut(address, "/")
	if slices.Contains([]string{"docker.io", "index.docker.io", "registry-1.docker.io"}, host) {
		return "https://index.docker.io/v1/"
	}
	return host
}

// logIn adds a variable to env with which the Docker CLI has this login, until logOut is called. The CLI has its own
// logins too if keepsOwn is set. The receiver may be nil.
func (a *Auth) logIn(env map[string]string, keepsOwn bool, output io.Writer) (logOut func() error, err error) {
	if a != nil && a.registryKey() == "" {
		// The registry is not guessed, because a wrong guess would send the password to somebody else.
		fmt.Fprintln(output, "warning: the auth block has no effect without the hostname of its registry")
		a = nil
	}
	if a == nil && keepsOwn {
		return func() error { return nil }, nil
	}
	temp, err := statedir.NewTemp("login")
	if err != nil {
		return nil, err
	}
	if err := a.writeConfig(engine.ConfigDir(), temp.Path, keepsOwn); err != nil {
		return nil, errors.Join(errs.New(errs.Invalid, "give the login to the Docker CLI: %w", err), temp.Remove())
	}
	env["DOCKER_CONFIG"] = temp.Path
	return temp.Remove, nil
}

// writeConfig makes the directory "to" a copy of the CLI's directory "from", with this login added.
func (a *Auth) writeConfig(from, to string, keepsOwn bool) error {
	config, err := linkConfigDir(from, to)
	if err != nil {
		return err
	}
	if config == nil {
		config = map[string]any{}
	}
	if !keepsOwn {
		removeLogins(config)
	}
	if a != nil {
		a.addTo(config)
	}
	text, err := json.Marshal(config)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(to, configFile), text, 0o600)
}

// removeLogins removes the logins to registries and to proxies from the CLI's configuration.
func removeLogins(config map[string]any) {
	delete(config, "credsStore")
	delete(config, "credHelpers")
	// Without any entry, the CLI would look for the system's credential store.
	config["auths"] = map[string]any{"waypoint.invalid": map[string]any{}}
	if strings.Contains(fmt.Sprint(config["proxies"]), "@") { // Builds get these URLs as arguments.
		delete(config, "proxies")
	}
}

// addTo adds the login to the CLI's configuration.
func (a *Auth) addTo(config map[string]any) {
	login := map[string]string{"auth": a.Auth, "identitytoken": a.IdentityToken, "registrytoken": a.RegistryToken}
	if a.Username != "" {
		login["auth"] = base64.StdEncoding.EncodeToString([]byte(a.Username + ":" + a.Password))
	}
	setForRegistry := func(section string, value any) {
		entries, _ := config[section].(map[string]any)
		if entries == nil {
			entries = map[string]any{}
		}
		entries[a.registryKey()] = value
		config[section] = entries
	}
	setForRegistry("auths", login)
	// Without a credential helper, the CLI takes the login from the file and not from a credential store.
	setForRegistry("credHelpers", "")
}

// configFile is the name of the file with the Docker CLI's settings and logins.
const configFile = "config.json"

// linkConfigDir links all entries of the CLI's directory into another directory, such as its contexts and plugins. It
// does not link configFile, but returns that file's content, or nil if there is no such file.
func linkConfigDir(from, to string) (config map[string]any, err error) {
	if from == "" {
		return nil, nil
	}
	from, err = filepath.Abs(from)
	if err != nil {
		return nil, err
	}
	entries, _ := os.ReadDir(from) // The CLI works without its directory.
	for _, entry := range entries {
		path := filepath.Join(from, entry.Name())
		if entry.Name() == configFile {
			config, err = readConfig(path)
		} else {
			err = os.Symlink(path, filepath.Join(to, entry.Name()))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return config, nil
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

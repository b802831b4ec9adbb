package engine

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/moby/moby/client"

	"waypoint/errs"
)

// Endpoint is how the Docker CLI reaches its engine.
type Endpoint struct {
	Host       string // such as "unix:///var/run/docker.sock"
	Context    string // name of the CLI's context; empty: the default one
	certs      string // directory that may have ca.pem, cert.pem and key.pem; empty: no TLS
	skipVerify bool
}

// ConfigDir returns the directory of the Docker CLI's configuration, or "".
func ConfigDir() string {
	dir := os.Getenv("DOCKER_CONFIG")
	if home, err := os.UserHomeDir(); dir == "" && err == nil {
		return filepath.Join(home, ".docker")
	}
	return dir
}

// findEndpoint finds the engine as the Docker CLI does: in DOCKER_HOST or in the selected context.
func findEndpoint() (Endpoint, error) {
	at := Endpoint{Host: os.Getenv(client.EnvOverrideHost)}
	dir := ConfigDir()
	if at.Host == "" && dir != "" {
		var err error
		if at, err = contextEndpoint(dir); err != nil {
			return at, errs.New(errs.Invalid, "read the Docker CLI's context: %w; set DOCKER_HOST instead", err)
		}
	}
	if at.Context == "" {
		at.certs, at.skipVerify = os.Getenv(client.EnvOverrideCertPath), os.Getenv(client.EnvTLSVerify) == ""
		if !at.skipVerify || os.Getenv("DOCKER_TLS") != "" {
			at.certs = cmp.Or(at.certs, dir, "/")
		}
	}
	if strings.HasPrefix(at.Host, "ssh://") {
		return at, errs.New(errs.Invalid, "cannot use the Docker engine at %s through SSH: start \"waypoint runner agent\" on that machine and add -remote", at.Host)
	}
	at.Host = cmp.Or(at.Host, client.DefaultDockerHost)
	return at, nil
}

// contextEndpoint returns the endpoint of the context that is selected in the CLI's directory. It is empty for the
// default one.
func contextEndpoint(dir string) (Endpoint, error) {
	name := os.Getenv("DOCKER_CONTEXT")
	if name == "" {
		var config struct{ CurrentContext string }
		if err := readJSON(filepath.Join(dir, "config.json"), &config); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return Endpoint{}, err
		}
		name = config.CurrentContext
	}
	if name == "" || name == "default" {
		return Endpoint{}, nil
	}
	var meta struct {
		Endpoints map[string]struct {
			Host          string
			SkipTLSVerify bool
		}
	}
	sum := sha256.Sum256([]byte(name))
	id := hex.EncodeToString(sum[:])
	if err := readJSON(filepath.Join(dir, "contexts", "meta", id, "meta.json"), &meta); err != nil {
		return Endpoint{}, err
	}
	at := Endpoint{Host: meta.Endpoints["docker"].Host, Context: name, skipVerify: meta.Endpoints["docker"].SkipTLSVerify}
	certs := filepath.Join(dir, "contexts", "tls", id, "docker")
	if _, err := os.Stat(certs); at.skipVerify || !errors.Is(err, fs.ErrNotExist) {
		at.certs = certs
	}
	return at, nil
}

func readJSON(path string, target any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, target)
}

// client returns a client that has not connected yet.
func (at Endpoint) client() (*client.Client, error) {
	var options []client.Opt
	if at.certs != "" && strings.HasPrefix(at.Host, "tcp://") {
		config, err := at.tlsConfig()
		if err != nil {
			return nil, fmt.Errorf("read the certificates in %s: %w", at.certs, err)
		}
		options = append(options, client.WithHTTPClient(&http.Client{Transport: &http.Transport{TLSClientConfig: config}, CheckRedirect: client.CheckRedirect}))
	}
	return client.New(append(options, client.WithHost(at.Host), client.WithAPIVersionFromEnv())...)
}

// tlsConfig reads the certificates. Without ca.pem, those of the operating system count.
func (at Endpoint) tlsConfig() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: at.skipVerify}
	switch ca, err := os.ReadFile(filepath.Join(at.certs, "ca.pem")); {
	case err == nil:
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(ca) {
			return nil, errors.New("ca.pem has no certificate")
		}
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	switch pair, err := tls.LoadX509KeyPair(filepath.Join(at.certs, "cert.pem"), filepath.Join(at.certs, "key.pem")); {
	case err == nil:
		config.Certificates = []tls.Certificate{pair}
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	return config, nil
}

// otherSocket returns the socket of rootless Docker, Docker Desktop or Podman, if this user has one.
func otherSocket() string {
	for _, pattern := range []string{
		"$XDG_RUNTIME_DIR/docker.sock", "$HOME/.docker/run/docker.sock", "$HOME/.docker/desktop/docker.sock",
		"$XDG_RUNTIME_DIR/podman/podman.sock", "/run/podman/podman.sock",
	} {
		path := os.ExpandEnv(pattern)
		if info, err := os.Stat(path); err == nil && info.Mode().Type() == fs.ModeSocket {
			return path
		}
	}
	return ""
}

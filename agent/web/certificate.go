package web

import (
	"crypto/tls"
	"os"
	"sync"

	"github.com/hashicorp/go-hclog"

	"waypoint/errs"
	"waypoint/internal/textfile"
)

// Files has the paths of a certificate with its chain and of its private key, both PEM.
// They are empty if the server's own certificate is used.
type Files struct{ Cert, Key string }

// Load reads the files. It returns nil if there are none.
func (f Files) Load() (*tls.Certificate, error) {
	if f == (Files{}) {
		return nil, nil
	}
	loaded, err := f.keyPair()
	if err != nil {
		return nil, errs.New(errs.Invalid, "read the HTTPS certificate %s and its key %s: %w", f.Cert, f.Key, err)
	}
	return &loaded, nil
}

func (f Files) keyPair() (tls.Certificate, error) {
	cert, err := os.ReadFile(f.Cert)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := os.ReadFile(f.Key)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(textfile.NormalizeIfText(cert), textfile.NormalizeIfText(key))
}

// fileVersion changes when a file is written or replaced.
type fileVersion struct{ modified, size int64 }

// versions returns the versions of both files, zero for one that is missing.
func (f Files) versions() (found [2]fileVersion) {
	for i, path := range []string{f.Cert, f.Key} {
		if info, err := os.Stat(path); err == nil {
			found[i] = fileVersion{info.ModTime().UnixNano(), info.Size()}
		}
	}
	return found
}

// certificate is what the server presents. It follows the files, so that a renewed
// certificate needs no restart.
type certificate struct {
	own    func() *tls.Certificate // the node's own certificate, which is used if there are no files
	files  Files
	logger hclog.Logger

	mu       sync.Mutex
	current  *tls.Certificate
	versions [2]fileVersion // the versions of the files when they were last read
}

// openCertificate returns the certificate in the files, or own if there are no files.
func openCertificate(own func() *tls.Certificate, files Files, logger hclog.Logger) (*certificate, error) {
	c := &certificate{own: own, files: files, logger: logger, versions: files.versions()}
	var err error
	c.current, err = files.Load()
	return c, err
}

// get returns the certificate, which it reads again if the files have changed. If reading
// fails, as between the writes of the two files, get returns the previous certificate.
func (c *certificate) get() *tls.Certificate {
	if c.files == (Files{}) {
		return c.own()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	versions := c.files.versions()
	if versions == c.versions {
		return c.current
	}
	c.versions = versions
	loaded, err := c.files.Load()
	if err != nil {
		c.logger.Warn("the HTTPS port keeps its previous certificate", "error", err)
		return c.current
	}
	c.logger.Info("loaded the changed HTTPS certificate", "file", c.files.Cert, "expires", loaded.Leaf.NotAfter)
	c.current = loaded
	return c.current
}

package remote

import (
	"context"
	"net/http"
	"strings"
)

// Credentials are for one server.
type Credentials struct {
	Username, Password string   // for HTTPS; a token is a password
	Key                string   // private key for SSH, PEM without a passphrase
	HostKeys           []string // that the SSH server may have: "ssh-ed25519 AAAA..."
}

// Refs are the commits that refs are at, by full name: "HEAD", "refs/heads/main".
type Refs map[string]string

// Find returns the commit of a branch or tag, "" if there is none. An empty name is the
// repository's default branch.
func (r Refs) Find(ref string) string {
	for _, name := range fullNames(ref) {
		if commit := r[name]; commit != "" {
			return commit
		}
	}
	return ""
}

// fullNames returns what a name can mean, in order.
func fullNames(ref string) []string {
	switch {
	case ref == "" || ref == "HEAD":
		return []string{"HEAD"}
	case strings.HasPrefix(ref, "refs/"):
		return []string{ref}
	}
	return []string{"refs/heads/" + ref, "refs/tags/" + ref}
}

const maxAnswer = 64 << 20 // bytes

// Client asks Git servers. The zero value works.
type Client struct {
	HTTP http.RoundTripper // default: http.DefaultTransport
}

// List returns the branches and tags of a repository, at least those asked for. The error's
// kind is Unauthenticated if the credentials are wrong.
func (c Client) List(ctx context.Context, u *URL, credentials Credentials, refs []string) (Refs, error) {
	var prefixes []string
	for _, ref := range refs {
		prefixes = append(prefixes, fullNames(ref)...)
	}
	if u.Scheme == "ssh" {
		return listSSH(ctx, u, credentials, prefixes)
	}
	return c.listHTTP(ctx, u, credentials, prefixes)
}

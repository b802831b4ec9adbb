package gitpb

import "strings"

// The values of Host.Kind.
const (
	GitHub  = "github"
	GitLab  = "gitlab"
	Gitea   = "gitea"
	Forgejo = "forgejo"
	NoHost  = "none"
)

// HostKind returns the kind of the repository's host, or "" if the kind is unknown or the host's API is not to be used.
// The state machine depends on the result, so another well-known host needs a new version of the node protocol.
func (s *Source) HostKind() string {
	kind := s.GetHost().GetKind()
	if kind == NoHost {
		return ""
	}
	if kind != "" {
		return kind
	}
	switch hostName(s.GetUrl()) {
	case "github.com", "ssh.github.com":
		return GitHub
	case "gitlab.com", "altssh.gitlab.com":
		return GitLab
	case "gitea.com":
		return Gitea
	case "codeberg.org":
		return Forgejo
	}
	return ""
}

// hostName returns the name of the server in a URL like SCHEME://USER@HOST:PORT/PATH or USER@HOST:PATH.
func hostName(url string) string {
	if _, rest, found := strings.Cut(url, "://"); found {
		url = rest
	}
	if end := strings.IndexAny(url, ":/"); end >= 0 {
		url = url[:end]
	}
	return strings.ToLower(url[strings.LastIndex(url, "@")+1:])
}

// HasHostToken reports whether a repository in the state has a token for its host's API, or a password for HTTPS.
func (s *Source) HasHostToken() bool {
	usesHTTP := strings.HasPrefix(s.GetUrl(), "https://") || strings.HasPrefix(s.GetUrl(), "http://")
	return len(s.GetHost().GetSealedToken()) > 0 || usesHTTP && len(s.GetSealed()) > 0
}

package remote

import (
	"net/url"
	"path"
	"strings"

	"waypoint/errs"
)

// Resolve parses the URL of a submodule of this repository. A URL that begins with "./" or "../" is relative to the
// repository's URL, and stays on its server.
func (u *URL) Resolve(text string) (*URL, error) {
	if !strings.HasPrefix(text, "./") && !strings.HasPrefix(text, "../") {
		return ParseURL(text)
	}
	start := strings.Index(u.text, ":") + 1 // where the path begins in user@host:path
	if strings.HasPrefix(u.text[start:], "//") {
		start += 2 + strings.Index(u.text[start+2:], "/")
	}
	if strings.HasPrefix(u.text[start:], "/") {
		start++
	}
	joined := path.Join(u.text[start:], text)
	if joined == "." || strings.HasPrefix(joined+"/", "../") {
		return nil, errs.New(errs.Invalid, "the relative URL %.100q leads to no repository on the server of %s",
			text, u)
	}
	return ParseURL(u.text[:start] + joined)
}

// SameServer reports whether credentials for one repository are for the other's server too.
func (u *URL) SameServer(other *URL) bool {
	host, port := u.Address()
	otherHost, otherPort := other.Address()
	return u.Scheme == other.Scheme && strings.EqualFold(host, otherHost) && port == otherPort
}

// OverHTTP returns the URL at which hosts usually offer a repository that has this SSH URL. If known
// is an HTTP URL on the same host, the result has its scheme and port.
func (u *URL) OverHTTP(known *URL) (*URL, error) {
	host, _ := u.Address()
	knownHost, _ := known.Address()
	name := strings.TrimPrefix(u.Path, "/")
	if plain, err := url.PathUnescape(name); err == nil { // Azure DevOps escapes also in user@host:path
		name = plain
	}
	parts := strings.Split(name, "/")
	host = strings.ToLower(host)
	switch host {
	case "ssh.github.com", "altssh.gitlab.com", "altssh.bitbucket.org":
		_, host, _ = strings.Cut(host, ".")
	case "ssh.dev.azure.com", "vs-ssh.visualstudio.com":
		if len(parts) != 4 { // v3/ORGANIZATION/PROJECT/REPOSITORY
			break
		}
		organization, project, repository := parts[1], parts[2], parts[3]
		host = organization + ".visualstudio.com"
		name = project + "/_git/" + repository
		if !strings.EqualFold(host, knownHost) {
			host = "dev.azure.com"
			name = organization + "/" + name
		}
	}
	to := url.URL{Scheme: "https", Host: host, Path: "/" + name}
	if strings.Contains(host, ":") {
		to.Host = "[" + host + "]"
	}
	if known.Scheme != "ssh" && strings.EqualFold(host, knownHost) {
		to.Scheme, to.Host = known.Scheme, known.Host
		// Bitbucket Data Center has /scm/PROJECT/REPOSITORY.
		if root, rest, _ := strings.Cut(known.Path, "/scm/"); strings.Count(rest, "/") == 1 && len(parts) == 2 {
			to.Path = root + "/scm" + to.Path
		}
	}
	return ParseURL(to.String())
}

// Package remote asks Git servers which commits their branches and tags are at, by HTTP or
// SSH, without the git program: one request costs a thousandth of what "git ls-remote" does.
// It must not know projects.
package remote

import (
	"net"
	"net/url"
	"path"
	"regexp"
	"strings"
	"unicode"

	"waypoint/errs"
)

// URL is the checked URL of a repository. It never contains a password.
type URL struct {
	Scheme string // "https", "http" or "ssh"
	User   string // for SSH; "git" unless the URL says otherwise
	Host   string // with the port, if the URL has one
	Path   string // on the server
	text   string
}

const maxURL = 1024 // bytes

var (
	scpLike    = regexp.MustCompile(`^(?:([A-Za-z0-9._-]+)@)?([A-Za-z0-9.-]+):([^:/].*|/[^/].*)$`)
	commitHash = regexp.MustCompile(`^([0-9a-f]{40}|[0-9a-f]{64})$`)
)

// ParseURL parses https://host/path, http://host/path, ssh://user@host/path and
// user@host:path. Git knows other forms, which read local files or run commands.
func ParseURL(text string) (*URL, error) {
	isBlank := func(r rune) bool { return unicode.IsControl(r) || unicode.IsSpace(r) }
	if len(text) > maxURL || strings.ContainsFunc(text, isBlank) {
		return nil, errs.New(errs.Invalid, "the URL of the repository is too long or has a space in it")
	}
	if m := scpLike.FindStringSubmatch(text); m != nil && !strings.Contains(text, "://") {
		return check(&URL{Scheme: "ssh", User: m[1], Host: m[2], Path: m[3], text: text})
	}
	parsed, err := url.Parse(text)
	if err != nil { // its message has the URL, perhaps with a password
		return nil, errs.New(errs.Invalid,
			"the URL of the repository is malformed: use https://HOST/PATH or git@HOST:PATH")
	}
	if _, has := parsed.User.Password(); has {
		return nil, errs.New(errs.Invalid, "the URL of the repository has a password in it: pass that separately")
	}
	if parsed.RawQuery != "" || parsed.Fragment != "" {
		return nil, errs.New(errs.Invalid, "the URL of the repository has a \"?\" or \"#\": leave out what follows")
	}
	u := &URL{Scheme: parsed.Scheme, User: parsed.User.Username(), Host: parsed.Host, Path: parsed.Path}
	if u.Scheme != "ssh" {
		u.User, parsed.User = "", nil
	}
	if u.Scheme == "ssh" && strings.HasPrefix(u.Path, "/~") { // in a user's home
		u.Path = u.Path[1:]
	}
	u.text = parsed.String()
	return check(u)
}

func check(u *URL) (*URL, error) {
	switch u.Scheme {
	case "https", "http", "ssh":
	default:
		return nil, errs.New(errs.Invalid,
			"the URL of the repository must begin with https://, http:// or ssh://, or be like git@HOST:PATH")
	}
	if u.Scheme == "ssh" && u.User == "" {
		u.User = "git"
	}
	host, port := u.Address()
	incomplete := host == "" || port == "" || strings.Trim(u.Path, "/") == ""
	likeOption := strings.HasPrefix(u.Host, "-") || strings.HasPrefix(u.User, "-") || strings.HasPrefix(u.Path, "-")
	if incomplete || likeOption {
		return nil, errs.New(errs.Invalid,
			"the URL of the repository has no valid host or path: use https://HOST/PATH or git@HOST:PATH")
	}
	return u, nil
}

// SplitPassword returns the URL without its user and password, and both of them. It is for URLs
// that users copy from elsewhere.
func SplitPassword(text string) (rest, user, password string) {
	parsed, err := url.Parse(text)
	if err != nil || parsed.User == nil || parsed.Scheme == "ssh" {
		return text, "", ""
	}
	user = parsed.User.Username()
	password, _ = parsed.User.Password()
	parsed.User = nil
	return parsed.String(), user, password
}

// String returns the URL as Git takes it.
func (u *URL) String() string { return u.text }

// Origin returns the URL of the server: "https://host:port".
func (u *URL) Origin() string { return u.Scheme + "://" + u.Host }

// Address returns the server's host and port.
func (u *URL) Address() (host, port string) {
	host, port, err := net.SplitHostPort(u.Host)
	if err != nil {
		host = strings.Trim(u.Host, "[]")
		port = map[string]string{"https": "443", "http": "80", "ssh": "22"}[u.Scheme]
	}
	return host, port
}

// Secret reports whether a password for the repository is not sent in the clear over a network.
func (u *URL) Secret() bool {
	host, _ := u.Address()
	ip := net.ParseIP(host)
	return u.Scheme != "http" || host == "localhost" || ip != nil && ip.IsLoopback()
}

// CheckRef returns an error unless the text can be the name of a branch or tag. Git would take
// other texts for options or patterns.
func CheckRef(ref string) error {
	badEnds := strings.HasPrefix(ref, "-") || strings.HasSuffix(ref, ".lock") || strings.HasSuffix(ref, ".")
	badSequence := strings.Contains(ref, "..") || strings.Contains(ref, "@{")
	badCharacter := strings.ContainsAny(ref, " ~^:?*[\\") || strings.ContainsFunc(ref, unicode.IsControl)
	unclean := ref != "" && path.Clean("/"+ref) != "/"+ref
	if len(ref) > 256 || badEnds || badSequence || badCharacter || unclean {
		return errs.New(errs.Invalid, "%.100q cannot be a branch or tag", ref)
	}
	return nil
}

// CheckCommit returns an error unless the text is the full hash of a commit.
func CheckCommit(hash string) error {
	if !commitHash.MatchString(hash) {
		return errs.New(errs.Invalid, "%.100q is not the full hash of a commit", hash)
	}
	return nil
}

// CheckPath returns an error unless the text can be the path of a folder in a repository. It need not
// be clean.
func CheckPath(folder string) error {
	leadsUp := strings.Contains("/"+folder+"/", "/../")
	badCharacter := strings.ContainsAny(folder, `\:`) || strings.ContainsFunc(folder, unicode.IsControl)
	if len(folder) > maxURL || leadsUp || badCharacter {
		return errs.New(errs.Invalid, "%.100q is not the path of a folder in the repository", folder)
	}
	return nil
}

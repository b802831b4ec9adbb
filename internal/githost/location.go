package githost

import (
	"net/url"
	"slices"
	"strings"

	"waypoint/api/gitpb"
	"waypoint/errs"
	"waypoint/internal/git/remote"
)

// location is where the API has a repository.
type location struct {
	api        *url.URL
	repository string // its escaped path below api
	sameServer bool   // the API has the host name that follows from the repository's URL
	sameOrigin bool   // it has that scheme and port too
}

// Check returns an error of kind Invalid unless the settings of a repository lead to an API.
func Check(source *gitpb.Source) error {
	_, err := locate(source)
	return err
}

func locate(source *gitpb.Source) (*location, error) {
	repository, err := remote.ParseURL(source.GetUrl())
	if err != nil {
		return nil, err
	}
	kind := source.HostKind()
	switch kind {
	case gitpb.GitHub, gitpb.GitLab, gitpb.Gitea, gitpb.Forgejo:
	case "":
		return nil, errs.New(errs.Invalid, "the kind of the Git host %s is not set: "+
			`name it with "waypoint project apply -git-host=github|gitlab|gitea|forgejo"`, repository.Host)
	default:
		return nil, errs.New(errs.Invalid,
			"%.40q is no kind of Git host: use github, gitlab, gitea, forgejo or none", kind)
	}
	name := strings.TrimSuffix(strings.Trim(repository.Path, "/"), ".git")
	segments := strings.Split(name, "/")
	if slices.Contains(segments, "..") || slices.Contains(segments, ".") {
		return nil, errs.New(errs.Invalid, `the path of the repository has a "." or "..": use its plain URL`)
	}
	owner := max(len(segments)-2, 0)
	derived := deriveAPI(kind, repository, segments[:owner])
	api := derived
	if text := source.GetHost().GetApi(); text != "" {
		api, err = ParseBaseURL("the API", text)
		if err != nil {
			return nil, err
		}
	}
	if !(&remote.URL{Scheme: api.Scheme, Host: api.Host}).Secret() {
		return nil, errs.New(errs.Invalid,
			"others could read and change what is sent to the API at %s: pass its https:// URL with -git-api", api.Host)
	}
	at := &location{
		api:        api,
		sameServer: strings.EqualFold(api.Hostname(), derived.Hostname()),
		sameOrigin: api.Scheme == derived.Scheme && strings.EqualFold(api.Host, derived.Host),
	}
	if kind != gitpb.GitLab {
		at.repository = (&url.URL{Path: "/repos/" + strings.Join(segments[owner:], "/")}).EscapedPath()
		return at, nil
	}
	if repository.Scheme != "ssh" { // Only the API's URL tells the folder in which GitLab is installed from a group.
		folder := strings.TrimPrefix(strings.TrimSuffix(api.Path, "api/v4"), "/")
		name = strings.TrimPrefix(name, folder)
	}
	at.repository = "/projects/" + url.PathEscape(name)
	return at, nil
}

// deriveAPI returns where hosts of a kind have their API. The folders precede the owner in the repository's path.
func deriveAPI(kind string, repository *remote.URL, folders []string) *url.URL {
	api := &url.URL{Scheme: repository.Scheme, Host: strings.ToLower(repository.Host)}
	if repository.Scheme == "ssh" {
		api.Scheme = "https"
		api.Host = strings.TrimSuffix(api.Host, ":"+api.Port())
		folders = nil
	}
	switch api.Host { // These names offer SSH at port 443.
	case "ssh.github.com", "altssh.gitlab.com":
		_, api.Host, _ = strings.Cut(api.Host, ".")
	}
	inGitHubsCloud := api.Host == "github.com" || strings.HasSuffix(api.Host, ".ghe.com")
	switch {
	case kind == gitpb.GitHub && inGitHubsCloud:
		api.Scheme = "https"
		api.Host = "api." + api.Host
	case kind == gitpb.GitHub:
		api.Path = "/api/v3"
	case kind == gitpb.GitLab:
		api.Path = "/api/v4"
	default:
		api.Path = "/" + strings.Join(slices.Concat(folders, []string{"api", "v1"}), "/")
	}
	return api
}

// ParseBaseURL parses a URL to which paths are appended, and removes slashes at its end. The error is of kind Invalid,
// and says of what it is the URL.
func ParseBaseURL(what, text string) (*url.URL, error) {
	u, err := url.Parse(strings.TrimRight(text, "/"))
	isWeb := err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Hostname() != ""
	if !isWeb || u.User != nil || strings.ContainsAny(text, "?# <>\"") {
		return nil, errs.New(errs.Invalid,
			`the URL of %s is malformed: use https://HOST/PATH, without a user, a password, "?" or "#"`, what)
	}
	return u, nil
}

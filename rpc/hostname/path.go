package hostname

import (
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/hostnamepb"
	"waypoint/errs"
	"waypoint/rpc/names"
)

// maxPath bounds a path, in bytes.
const maxPath = 200

// hostAndPath splits a name such as "example.com/api/". The path has no final slash, and may be empty.
func hostAndPath(text string) (host, path string, err error) {
	host, path, _ = strings.Cut(text, "/")
	if strings.HasSuffix(host, ":") {
		host = text // The text is a URL, which the error of domain should quote in full.
	}
	host, err = domain(host)
	if err != nil || path == "" {
		return host, "", err
	}
	path = "/" + strings.TrimSuffix(path, "/")
	if len(path) > maxPath {
		return "", "", errs.New(errs.Invalid,
			"path %q has %d characters, at most %d are possible", names.Short(path), len(path), maxPath)
	}
	for segment := range strings.SplitSeq(path[1:], "/") {
		if strings.Trim(segment, ".") == "" || strings.ContainsFunc(segment, reserved) {
			return "", "", errs.New(errs.Invalid,
				"%q is not a path like /api/v1: use letters, digits and -._~ between slashes; all below it is included",
				names.Short(path))
		}
	}
	return host, path, nil
}

// reserved reports whether a character may mean something else when it is escaped (RFC 3986, 2.3).
func reserved(c rune) bool {
	isLetter := ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
	isDigit := '0' <= c && c <= '9'
	return !isLetter && !isDigit && !strings.ContainsRune("-._~", c)
}

// addCommand returns the command that adds a domain, a redirect or a path.
func addCommand(req *hostnamepb.AddHostnameRequest, ref *apppb.Ref, port uint32) (commandpb.Kind, error) {
	host, path, err := hostAndPath(req.GetName())
	switch {
	case err != nil:
		return nil, err
	case path != "" && req.GetRedirect() != "":
		return nil, errs.New(errs.Invalid, "only a whole domain can redirect: leave out %s", path)
	case path != "":
		return &commandpb.Command_PathAdd{PathAdd: &commandpb.PathAdd{Host: host, Path: path, App: ref, Port: port}}, nil
	case req.GetRedirect() == "":
		return &commandpb.Command_HostnameAdd{
			HostnameAdd: &commandpb.HostnameAdd{Hostname: &hostnamepb.Hostname{Name: host, App: ref, Port: port}},
		}, nil
	}
	target, err := domain(req.GetRedirect())
	return &commandpb.Command_HostnameRedirect{HostnameRedirect: &commandpb.HostnameRedirect{
		Hostname: &hostnamepb.Hostname{Name: host, App: ref, Redirect: target},
	}}, err
}

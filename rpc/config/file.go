package config

import (
	"path"
	"regexp"
	"strconv"
	"strings"

	"waypoint/api/configpb"
	"waypoint/errs"
	"waypoint/rpc/names"
)

const (
	defaultMode = 0o600
	maxMode     = 0o777 // permission bits only: no set-user-id and the like
)

// fileOwner is "user", "user:group" or ":group", each a name or a number.
var fileOwner = regexp.MustCompile(`^([a-zA-Z0-9_][a-zA-Z0-9_.-]*)?(?::([a-zA-Z0-9_][a-zA-Z0-9_.-]*))?$`)

// checkFile checks the path, mode and owner of a variable's file. Only the
// instance can find out whether it may write there.
func checkFile(name string, file *configpb.File) error {
	filePath := file.GetPath()
	switch {
	case filePath == "":
		return errs.New(errs.Invalid,
			"variable %s goes to a file without a path: give an absolute one, such as /etc/app/app.conf", name)
	case strings.ContainsFunc(filePath, func(r rune) bool { return r < ' ' || r == 0x7f }):
		return errs.New(errs.Invalid,
			"the path %q of variable %s holds a control character: choose one without", names.Short(filePath), name)
	case !strings.HasPrefix(filePath, "/"):
		return errs.New(errs.Invalid,
			"the path %q of variable %s is not absolute: begin it with \"/\"", names.Short(filePath), name)
	case path.Clean(filePath) != filePath:
		return errs.New(errs.Invalid,
			"the path %q of variable %s is not clean: "+
				"write it without \"..\", \".\", double \"/\" and \"/\" at its end, as %q",
			names.Short(filePath), name, names.Short(path.Clean(filePath)))
	case filePath == "/":
		return errs.New(errs.Invalid, "the path of variable %s is the root folder: name a file", name)
	case file.GetMode() > maxMode:
		return errs.New(errs.Invalid,
			"the mode %#o of variable %s has more than permission bits: use at most 0777, for example 0640",
			file.GetMode(), name)
	}
	return checkOwner(name, file.GetOwner())
}

func checkOwner(name, owner string) error {
	if owner == "" {
		return nil
	}
	parts := fileOwner.FindStringSubmatch(owner)
	if parts == nil || !validID(parts[1]) || !validID(parts[2]) {
		return errs.New(errs.Invalid,
			"the owner %q of variable %s is not allowed: write user, user:group or :group, each as a name or a number",
			names.Short(owner), name)
	}
	return nil
}

// validID reports whether a user or group is a name, or a number that the
// entrypoint can set as a file's owner.
func validID(id string) bool {
	if strings.Trim(id, "0123456789") != "" || id == "" {
		return true
	}
	_, err := strconv.ParseUint(id, 10, 31)
	return err == nil
}

package entrypoint

import (
	"errors"
	"os"
	"strings"
	"time"

	"waypoint/entrypoint/files"
	"waypoint/entrypoint/hosts"
	"waypoint/entrypoint/proc"
)

// grantWait is how long after the entrypoint's start the platform may call grantFiles.
const grantWait = 4 * time.Second

// grantedPaths returns the paths in a value of EnvGrantedFiles.
func grantedPaths(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
}

// newFileSet returns the set for the configuration files.
func (c Config) newFileSet() *files.Set {
	set := files.NewSet(c.writeFile)
	set.ExpectGrants(c.grantedFiles, c.Started.Add(grantWait))
	return set
}

// grantFiles gives the files that the entrypoint must write to the user of the container's first process. The platform
// runs it as root, with the container's environment, which the app cannot change.
func grantFiles() error {
	uid := proc.User(1)
	if uid < 0 {
		return errors.New("cannot read the user of process 1")
	}
	err := os.Chown(hosts.Path, uid, -1)
	for _, path := range grantedPaths(os.Getenv(EnvGrantedFiles)) {
		err = errors.Join(err, files.Grant(path, uid))
	}
	return err
}

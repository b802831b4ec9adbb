package hostnamepb

import (
	"fmt"
	"regexp"
	"strings"
)

// The limits of Rules.LoginExcept, as site.proto declares them.
const (
	maxExceptions      = 100
	maxExceptionLength = 256 // bytes
)

var exceptionPattern = regexp.MustCompile(`^(/\.?[\w~@-][\w.~@-]*)+$`)

// CheckLoginExcept returns what is wrong with the paths that need no login.
func (r *Rules) CheckLoginExcept() error {
	if len(r.GetLoginExcept()) > maxExceptions {
		return fmt.Errorf("%d paths are too many: list at most %d", len(r.GetLoginExcept()), maxExceptions)
	}
	for _, path := range r.GetLoginExcept() {
		if len(path) > maxExceptionLength || !exceptionPattern.MatchString(path) || strings.Contains(path, "..") {
			return fmt.Errorf(`%.60q is not a path: give one like "/api/hooks", without wildcards or a final slash`, path)
		}
	}
	return nil
}

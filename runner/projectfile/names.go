package projectfile

import (
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"waypoint/internal/hclfile"
)

// NameRule describes valid names in messages.
const NameRule = `must begin with a letter or digit and contain at most 64 letters, digits, "_", "." and "-"`

// ValidName reports whether the cluster accepts the name for a project or an app.
func ValidName(name string) bool {
	if name == "" || len(name) > 64 {
		return false
	}
	return !strings.ContainsFunc(name, notNameRune) && !strings.ContainsAny(name[:1], "_.-")
}

// CanonicalName returns the name by which the cluster knows a project or an app. Names in project files may have
// slashes, as in "shop/web". They become "-", because the names of URLs, containers and files cannot have slashes.
func CanonicalName(name string) string { return strings.ReplaceAll(name, "/", "-") }

// checkName applies the cluster's rule for names, to report errors with a position.
func checkName(name, what string, at hcl.Range) hcl.Diagnostics {
	if ValidName(name) {
		return nil
	}
	return hcl.Diagnostics{hclfile.Invalid(at, "Invalid name",
		"The name "+strconv.Quote(name)+" of this "+what+" "+NameRule+".")}
}

func notNameRune(r rune) bool {
	isLetter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
	isDigit := r >= '0' && r <= '9'
	return !isLetter && !isDigit && !strings.ContainsRune("-_.", r)
}

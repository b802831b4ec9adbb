package database

import (
	"regexp"
	"strings"
	"unicode"

	"waypoint/api/databasepb"
	"waypoint/errs"
)

// maxPassword is the length of the longest password of apps, in bytes.
const maxPassword = 1024

// WithPassword is the body of a use block in which the project file can choose the password of apps.
type WithPassword interface {
	// AppPassword returns that password, or nil if the block has none.
	AppPassword() *string
}

// CheckPassword returns an error unless the project file's password of apps is nil or fit for use.
func CheckPassword(password *string) error {
	switch {
	case password == nil:
		return nil
	case *password == "":
		return errs.New(errs.Invalid, "password is empty: give it a value, or remove it to get a random one")
	case len(*password) > maxPassword || strings.ContainsFunc(*password, unicode.IsControl):
		return errs.New(errs.Invalid, "password must be one line of at most %d bytes", maxPassword)
	}
	return nil
}

// Recognizer returns a function that reports whether the value of an app's variable leads to a database. A random
// password shows that best. A password from the project file may be a common word, and apps may need none, so then the
// address counts instead: alone, in a URL, or after "host=".
func Recognizer(e Engine, db *databasepb.Database, secrets *databasepb.Secrets) func(value string) bool {
	login := db.GetSpec().GetLogin()
	if !login.GetGivenPassword() && !login.GetNoPassword() {
		password := secrets.GetPassword()
		return func(value string) bool { return password != "" && strings.Contains(value, password) }
	}
	addresses := regexp.QuoteMeta(Addr(e, db)) + "|" + regexp.QuoteMeta(db.Name())
	return regexp.MustCompile(`(^|@|//|(?i:host)=)(` + addresses + `)($|[/?;, ])`).MatchString
}

package postgres

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/errs"
)

// loginForm matches the names of roles and databases that scripts can put between double or single quotes.
var loginForm = regexp.MustCompile(`^\w[\w.-]{0,62}$`)

// AppPassword implements database.WithPassword.
func (b *Body) AppPassword() *string { return b.Password }

// login returns how the apps log in, or nil if they do so in the default way.
func (b *Body) login() (*databasepb.Login, error) {
	for _, name := range []string{b.User, b.Database} {
		if name != "" && !loginForm.MatchString(name) {
			return nil, errs.New(errs.Invalid,
				`use "postgres": user and database can have at most 63 letters, digits, "_", "." and "-", not %q`, name)
		}
	}
	isReservedRole := slices.Contains([]string{replicationUser, "public", "none"}, b.User)
	switch {
	case isReservedRole || strings.HasPrefix(b.User, "pg_"):
		return nil, errs.New(errs.Invalid, `use "postgres": the user %q is reserved: choose another name`, b.User)
	case b.Database == "template0" || b.Database == "template1":
		return nil, errs.New(errs.Invalid,
			`use "postgres": the database %q is reserved: choose another name`, b.Database)
	case b.User == adminUser && !b.Superuser:
		return nil, errs.New(errs.Invalid,
			`use "postgres": the user %q is the superuser: add superuser = true, or choose another name`, adminUser)
	}
	if err := database.CheckPassword(b.Password); err != nil {
		return nil, errs.New(errs.Invalid, `use "postgres": %w`, err)
	}
	login := &databasepb.Login{Superuser: b.Superuser, GivenPassword: b.Password != nil}
	if b.User != defaultName {
		login.User = b.User
	}
	if b.Database != defaultName {
		login.Database = b.Database
	}
	if proto.Size(login) == 0 {
		return nil, nil
	}
	return login, nil
}

func appUser(spec *databasepb.Spec) string { return cmp.Or(spec.GetLogin().GetUser(), defaultName) }

func appDatabase(spec *databasepb.Spec) string {
	return cmp.Or(spec.GetLogin().GetDatabase(), defaultName)
}

// superuserPassword returns the password of the role postgres, which is that of the apps if they log in as that role.
func superuserPassword(spec *databasepb.Spec, secrets *databasepb.Secrets) string {
	if appUser(spec) == adminUser {
		return secrets.GetPassword()
	}
	return secrets.GetAdminPassword()
}

// appRights returns the option of ALTER ROLE that says whether the role of the apps is a superuser.
func appRights(spec *databasepb.Spec) string {
	if spec.GetLogin().GetSuperuser() {
		return "SUPERUSER"
	}
	return "NOSUPERUSER"
}

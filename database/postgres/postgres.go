// Package postgres is the database engine "postgres". PostgreSQL replicates, Patroni decides who is the primary, with
// the servers' lock in the place of etcd, and pgBackRest backs up.
//
// With several members, replication is synchronous and strict: no write is confirmed before two machines have it, or
// three with four members, and only a replica that has all confirmed writes is promoted.
package postgres

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/errs"
)

// Engine is the engine "postgres": it runs PostgreSQL with Patroni and pgBackRest, and gives apps DATABASE_URL.
type Engine struct{}

var _ database.Engine = Engine{}

// Body is the body of use "postgres" in a database block.
type Body struct {
	// Version is a tag of the official PostgreSQL image, 14 or newer, such as `"17"` or `"17.6-bookworm"`. The default
	// is `"17"`.
	Version string `hcl:"version,optional"`
	// Image names another image to run, which must be based on an official PostgreSQL image with Debian, not Alpine.
	// The default is the official image with the tag `version`.
	Image string `hcl:"image,optional"`
	// Extensions lists extensions, such as `["vector", "postgis"]`. They are installed, and created in all databases
	// of the apps. There are none by default.
	Extensions []string `hcl:"extensions,optional"`
	// Parameters has settings of PostgreSQL, such as `max_connections`. A change restarts the members one after the
	// other. There are none by default.
	Parameters map[string]string `hcl:"parameters,optional"`
	// User is the role as which apps log in. It cannot change later. The default is `"app"`.
	User string `hcl:"user,optional"`
	// Database is the name of the database that this role owns. It cannot change later. The default is `"app"`.
	Database string `hcl:"database,optional"`
	// Superuser makes the role a superuser, as the user of the official image is. Apps can then also break failover and
	// backups. It cannot change later. The default is false.
	Superuser bool `hcl:"superuser,optional"`
	// Password is the password of the role. By default, a new database gets a random one, and any other keeps its own.
	Password *string `hcl:"password,optional"`
}

const (
	defaultVersion = "17" // never change it: files without a version would ask for an upgrade
	defaultPort    = 5432
	defaultAPIPort = 8008
	supervisorPort = 8007  // UDP for heartbeats between members, TCP for the agent checks of the proxies
	defaultName    = "app" // of the role of the apps, and of the database that it owns
	adminUser      = "postgres"
)

var (
	versionForm   = regexp.MustCompile(`^(1[4-9]|[2-9]\d)(\.\d+)?(-[a-z]+)?$`)
	parameterForm = regexp.MustCompile(`^[a-z][a-z0-9_.]*$`)
	extensionForm = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,62}$`)
)

// NewBody implements database.Engine.
func (Engine) NewBody() any { return &Body{} }

// Describe implements database.Engine.
func (Engine) Describe(decoded any, spec *databasepb.Spec) error {
	body := decoded.(*Body)
	version := cmp.Or(body.Version, defaultVersion)
	switch {
	case body.Version != "" && body.Image != "":
		return errs.New(errs.Invalid, `use "postgres": set version or image, not both`)
	case !versionForm.MatchString(version) || strings.HasSuffix(version, "-alpine"):
		return errs.New(errs.Invalid, `use "postgres": version must be 14 or newer, with Debian, `+
			`such as "17" or "17.6-bookworm", not %q`, version)
	case strings.HasPrefix(spec.GetStore().GetEndpoint(), "http:"):
		return errs.New(errs.Invalid, `use "postgres": pgBackRest needs an endpoint with https; `+
			`set ca if the store has a certificate of its own`)
	}
	for _, name := range slices.Sorted(maps.Keys(body.Parameters)) {
		if !parameterForm.MatchString(name) {
			return errs.New(errs.Invalid,
				`use "postgres": parameters: %q is not the name of a parameter, in lower case`, name)
		}
		if reserved(name) {
			return errs.New(errs.Invalid,
				`use "postgres": parameters: %s cannot be changed, since failover or backups depend on it`, name)
		}
	}
	for _, name := range body.Extensions {
		if name == "pgvector" {
			return errs.New(errs.Invalid, `use "postgres": extensions: the extension of pgvector is called "vector"`)
		}
		if !extensionForm.MatchString(name) {
			return errs.New(errs.Invalid,
				`use "postgres": extensions: %q is not a name as in CREATE EXTENSION, in lower case`, name)
		}
	}
	login, err := body.login()
	if err != nil {
		return err
	}
	spec.Login = login
	spec.Extensions = slices.Compact(slices.Sorted(slices.Values(body.Extensions)))
	spec.BaseImage = cmp.Or(body.Image, "postgres:"+version)
	spec.Parameters = body.Parameters
	return nil
}

// Traits implements database.Engine.
func (Engine) Traits() database.Traits {
	return database.Traits{
		Port:     defaultPort,
		Variable: "DATABASE_URL",
		User:     "postgres",
		Revision: 1,
		Packages: map[string]string{
			"patroni":    "patroni python3-etcd",
			"pgbackrest": "pgbackrest ca-certificates",
			"rsync":      "rsync",
		},
		// Other C libraries sort text differently, which damages indexes.
		Format: `echo "PostgreSQL $(postgres --version | sed -E 's/[^0-9]*([0-9]+).*/\1/'), ` +
			`glibc $(getent --version | sed -nE '1s/.* //p')"`,
		Restores:         restores,
		Upgrades:         upgrades,
		Client:           []string{"psql"},
		PasswordVariable: "PGPASSWORD",
	}
}

// restores ignores the C library, because a restore builds indexes again if the new library sorts differently.
func restores(backups, image string) bool {
	major := func(format string) string {
		program, _, _ := strings.Cut(format, ",")
		return program
	}
	return major(backups) == major(image)
}

// upgrades reports whether the second format is of a newer major version.
func upgrades(from, to string) bool {
	var older, newer int
	_, err := fmt.Sscanf(from, "PostgreSQL %d", &older)
	if err == nil {
		_, err = fmt.Sscanf(to, "PostgreSQL %d", &newer)
	}
	return err == nil && older < newer
}

// URL implements database.Engine. Some drivers insist on TLS unless the URL says otherwise.
func (Engine) URL(spec *databasepb.Spec, secrets *databasepb.Secrets, addr string, admin bool) string {
	user := url.UserPassword(appUser(spec), secrets.GetPassword())
	if admin {
		user = url.UserPassword(adminUser, superuserPassword(spec, secrets))
	}
	path := "/" + appDatabase(spec)
	u := url.URL{Scheme: "postgresql", User: user, Host: addr, Path: path, RawQuery: "sslmode=disable"}
	return u.String()
}

// Proxy implements database.Engine. The answer must name the database, because a member's old address may
// belong to the primary of another database by now. The answer must also name the role, because the status is 200 from
// when a member has the lock, before it is promoted. Patroni logs each check that is closed before the whole answer was
// read.
//
// The agent check lets a primary hold new connections back before it hands over. HAProxy ignores an agent that it cannot
// reach. The timeout for connecting is also the pause between the attempts of a connection that waits.
func (Engine) Proxy(db *databasepb.Database, hosts []string) string {
	var text strings.Builder
	fmt.Fprintf(&text, `backend primary
  timeout connect 500ms
  retries 60
  option httpchk
  http-check connect default linger
  http-check send meth GET uri /primary
  http-check expect string %s
  http-check expect rstring role[^a-z]+(master|primary)
  http-check expect status 200
`, db.GetId())
	for i, host := range hosts {
		fmt.Fprintf(&text, "  server member-%d %s:%d check port %d agent-check agent-port %d agent-inter 300ms\n",
			i+1, host, defaultPort, defaultAPIPort, supervisorPort)
	}
	return text.String()
}

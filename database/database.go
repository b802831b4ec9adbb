// Package database says what Waypoint needs of a database engine, such as PostgreSQL. Engines replicate,
// fail over and back up with their own tools; an Engine only configures them.
//
// A member is a container under the entrypoint, so it has logs, exec and port-forward like any instance.
// Its servers send it the files that its engine returns. One of them is a bash script, Script, which starts
// the member and does all that runners, servers and users ask of it: see the actions. The script leaves
// supervision and fencing to the program waypoint-member in the image: see package supervisor.
//
// The package must not know the state, Docker or project files.
package database

import (
	"net/url"
	"strings"

	"waypoint/api/databasepb"
	"waypoint/database/supervisor"
)

// Paths in a member.
const (
	ConfigDir  = supervisor.ConfigDir
	DataDir    = supervisor.DataDir
	BackupsDir = supervisor.BackupsDir
	Script     = supervisor.Script
	OriginDir  = "/waypoint/origin" // while a database is restored: the BackupsDir of the database that it comes from
	// SupervisorPath is where the scripts look for the program waypoint-member.
	SupervisorPath = "/.waypoint/waypoint-member"
)

// SupervisorRevision rises with each release whose waypoint-member all members must get. The next job then adds the program to
// the images that have an older one, and restarts the members.
const SupervisorRevision = 1

// The actions of Script. One that fails exits with a code other than 0, and says why on standard error.
const (
	ActionStart      = "start"      // the container's command; the variables MEMBER and, in a swarm, TASK name it, and MEMBER_HOSTS has the host names of members 1 to 3
	ActionConfigure  = "configure"  // on the primary: apply Engine.Settings, which are its input
	ActionBackup     = "backup"     // on the primary; its argument is "full", or "diff" if that is enough
	ActionArchiving  = "archiving"  // on the primary: fail if changes do not reach the backups
	ActionFlush      = "flush"      // on the primary: wait until the backups have all changes
	ActionTest       = "test"       // on any member: restore the backups beside the data and check them
	ActionSwitchover = "switchover" // on the primary: hand its role to a replica
	ActionImport     = "import"     // on the primary; its arguments are "url" or "dump", the kind of its input, then perhaps "replace", then perhaps "allow-empty"
	ActionPassword   = "password"   // on the primary of a renamed database: give the apps the password that is its input
	ActionEmpty      = "empty"      // on the primary: print "yes" if apps have stored nothing, else "no"
	ActionShell      = "shell"      // on the primary: the engine's client; its first argument is "app" or "admin"
	ActionRestored   = "restored"   // on the primary of a restored database, with Traits.Snapshots: print which backup it has
)

// Command returns the command line for an action.
func Command(action string, args ...string) []string {
	return append([]string{"bash", Script, action}, args...)
}

// Engine is a kind of database.
type Engine interface {
	// NewBody returns a pointer to a new struct for the body of its use block.
	NewBody() any
	// Describe sets the base image, the parameters and the extensions of a spec from a decoded body. It refuses what else
	// the spec has and the engine cannot do.
	Describe(body any, spec *databasepb.Spec) error
	// Traits returns what is the same for all its databases.
	Traits() Traits
	// Files returns the configuration of all members, by paths in ConfigDir. Members get SIGHUP after a change.
	Files(db *databasepb.Database, secrets *databasepb.Secrets, lock Lock) map[string]string
	// Settings returns what the members must agree on, see ActionConfigure. A database becomes synchronous when it has a replica.
	Settings(spec *databasepb.Spec, synchronous bool) string
	// Setup returns a bash script for a step of a job, or "" if there is nothing to do.
	Setup(step Step, spec *databasepb.Spec) string
	// Proxy returns the section "backend primary" of HAProxy for members with these host names. Only the primary
	// may pass its checks.
	Proxy(db *databasepb.Database, hosts []string) string
	// URL returns how apps, or an administrator, connect through host:port.
	URL(secrets *databasepb.Secrets, addr string, admin bool) string
	// Observe returns what the members have published in the lock, by their names, and whether their settings are synchronous.
	Observe(keys []Key) (members map[string]Observed, synchronous bool)
}

// Traits are the constants of an engine.
type Traits struct {
	Port     int
	Variable string // in which apps expect the URL: "DATABASE_URL"
	User     string // of the base image, who runs the member
	// Revision rises with each release whose Files take effect only when a member starts. The next job restarts the members.
	Revision uint32
	Packages map[string]string // Debian packages by their programs, which are installed if the base image lacks them
	// Format is a shell command that prints what an image must share with another one to use its data.
	Format string
	// Restores reports whether an image with the second format can restore the backups of one with the first.
	Restores func(backups, image string) bool
	// Client is the program for users. It is given the URL without the password, which is in PasswordVariable.
	Client           []string
	PasswordVariable string
	ClientArgs       func(*url.URL) []string // what it is given instead of the URL; optional

	Asynchronous  bool // no write waits for a replica, so any replica can take over, and lose the last ones
	Snapshots     bool // changes are not archived, so a restore goes to a backup, not to a time
	CreatesBucket bool // the first backup creates a missing bucket
}

// Standby returns the role of the replicas that can take over.
func (t Traits) Standby() databasepb.Role {
	if t.Asynchronous {
		return databasepb.Role_ROLE_REPLICA
	}
	return databasepb.Role_ROLE_SYNC_REPLICA
}

// Lock says how members reach the servers' lock.
type Lock struct {
	Addrs []string // IP:port
	CA    string   // PEM
	// ServerName is what members name in the TLS handshake, to be shown the cluster's certificate for the IP address. It is empty
	// while a server may not know the name.
	ServerName string
}

// Key is a key of a database in the lock.
type Key struct {
	Name  string
	Value []byte
	Lease int64
}

// Observed is what a member says about itself.
type Observed struct {
	Status *databasepb.MemberStatus // without member and instance
	Task   string                   // the variable TASK of its container
	Lease  int64                    // that its keys have, and its lock if it is the primary
}

// Quote returns a text as one word for a shell.
func Quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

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
	"time"

	"waypoint/api/databasepb"
	"waypoint/database/supervisor"
	"waypoint/internal/release"
	"waypoint/version"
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

const (
	// FullMembers is how many members a database needs to survive the loss of one.
	FullMembers = 3
	// MembersForTwo is how many it needs to survive the loss of any two: a write is on three of them, and the primary
	// that is left needs a replica.
	MembersForTwo = 4
	// MaxMembers leaves room for a successor beside the member that it replaces.
	MaxMembers = MembersForTwo + 1
)

// Size returns how many members a database should have in a swarm of some machines, whether these are up or not.
//
// A database that survives two failures stays so while it has the machines. Otherwise it would lose a member each time
// that one of five servers is replaced.
func Size(spec *databasepb.Spec, traits Traits, machines, toleratedFailures int) int {
	isLarge := toleratedFailures >= 2 || spec.GetPlacement().GetSyncReplicas() >= 2
	optsOut := spec.GetWantedMembers() == FullMembers || traits.Asynchronous
	if isLarge && !optsOut && machines >= MembersForTwo {
		return MembersForTwo
	}
	return FullMembers
}

// SupervisorRevision rises with each release, so that no fix depends on somebody raising it. The next job then adds
// waypoint-member and the entrypoint to the images that have older ones, and restarts the members. All releases up to
// 0.6 have the revision 1.
func SupervisorRevision() int { return release.Ordinal(version.Release) }

// The actions of Script. An action that fails exits with a code other than 0, and says why on standard error.
const (
	// ActionStart is the container's command. The variables MEMBER and, in a swarm, TASK name the member. MEMBER_HOSTS
	// has the host names of all members that the database can have.
	ActionStart = "start"
	// ActionTest restores the backups beside the data and checks them. It runs on any member.
	ActionTest = "test"
	// ActionAlone lets the last member of a database accept writes without a replica. It fails if the member may lack
	// confirmed writes, unless its argument is "force". With Traits.Asynchronous, it takes effect at the next start.
	ActionAlone = "alone"
	// ActionMaintain lets a replica copy the backups that have no bucket from its primary, among other chores.
	ActionMaintain = "maintain"
	// ActionReceive gives the first member of a database with a streamed origin its data. It is called three times:
	// with "ready" until it succeeds, with "data" and the output of ActionExport as its input, and with "end".
	ActionReceive = "receive"
)

// These actions of Script run on the primary.
const (
	ActionConfigure  = "configure"  // applies Engine.Settings, which are its input
	ActionBackup     = "backup"     // makes a backup; its arguments are "full" or "diff", the store's path or "", and the hours to keep
	ActionArchiving  = "archiving"  // fails if changes do not reach the backups
	ActionFlush      = "flush"      // waits until the backups have all changes
	ActionExport     = "export"     // prints a consistent, compressed copy of all data, for ActionReceive
	ActionSwitchover = "switchover" // hands the primary's role to a replica
	ActionPassword   = "password"   // gives the apps the password that is its input
	ActionEmpty      = "empty"      // prints "yes" if apps have stored nothing, else "no"
	ActionShell      = "shell"      // runs the engine's client; its first argument is "app" or "admin"
	ActionRestored   = "restored"   // prints which backup a restored database has; only with Traits.Snapshots
	// ActionAdmit makes sure that all running members admit apps with the password that is its input. It fails if that
	// needs a restart.
	ActionAdmit = "admit"
	// ActionImport copies its input into the database. Its first argument, "url" or "dump", is the kind of the input.
	// "replace" may follow, and after that "allow-empty".
	ActionImport = "import"
	// ActionDump prints the data of the apps in the engine's own format for dumps, which ActionImport reads.
	ActionDump = "dump"
)

// These actions of Script are for checkpoints. An engine with Traits.Snapshots lacks them.
const (
	// ActionPosition is Prepared on the primary, and prints its LSN. When its input ends, it makes sure that a recovery
	// can stop there.
	ActionPosition = "position"
	// ActionChanges is Prepared on the primary, and prints all changes since it became ready.
	ActionChanges = "changes"
	// ActionReplay takes the output of ActionChanges, before the "end" of ActionReceive. The member will apply the
	// changes up to the LSN that is the action's argument.
	ActionReplay = "replay"
	// ActionMirror lets a replica copy the backups on the primary's machine now.
	ActionMirror = "mirror"
	// ActionUnchanged ends the sessions of clients on the primary. It then fails unless it can prove that nothing was
	// committed since the LSN and the timeline that are its arguments.
	ActionUnchanged = "unchanged"
)

// These actions of Script run on the primary, for the journal. An engine with Traits.Snapshots lacks them.
const (
	// ActionPeek prints the timeline in hex, the LSN, a word that changes when a transaction that has written ends,
	// and the size of a WAL segment in bytes.
	ActionPeek = "peek"
	// ActionSwitchWAL ends the segment of WAL, and waits until the archive has it.
	ActionSwitchWAL = "switch-wal"
)

// ActionUpgrade is for an engine with Traits.Upgrades. With "check" it fails if a dump would be incomplete. With "block"
// it waits until a member of a blocked database has no clients. "dump" prints all data, for "load" in a new database.
const ActionUpgrade = "upgrade"

// Command returns the command line for an action.
func Command(action string, args ...string) []string {
	return append([]string{"bash", Script, action}, args...)
}

// Engine is a kind of database.
type Engine interface {
	// NewBody returns a pointer to a new struct for the body of the engine's use block.
	NewBody() any
	// Describe sets the base image, the parameters, the extensions and the login of a spec from a decoded body. It
	// refuses a spec whose other fields ask for something that the engine cannot do.
	Describe(body any, spec *databasepb.Spec) error
	// Traits returns what is the same for all databases of the engine.
	Traits() Traits
	// Files returns the configuration of all members, by paths in ConfigDir. Members get SIGHUP after a change.
	Files(db *databasepb.Database, secrets *databasepb.Secrets, lock Lock) map[string]string
	// DrainFiles returns further files, which keep the draining members from taking over, and prefer the others to the
	// one on the spare machine. That name may be empty.
	DrainFiles(db *databasepb.Database, draining []string, spare string) map[string]string
	// Settings returns what the members must agree on, see ActionConfigure. A database becomes synchronous when it has
	// a replica.
	Settings(spec *databasepb.Spec, synchronous bool) string
	// Setup returns a bash script for a step of a job, or "" if there is nothing to do.
	Setup(step Step, spec *databasepb.Spec) string
	// Proxy returns the section "backend primary" of HAProxy for members with these host names. Its servers are
	// named member-1, member-2 and so on, and only the primary may pass its checks.
	Proxy(db *databasepb.Database, hosts []string) string
	// URL returns how apps, or an administrator, connect through host:port.
	URL(spec *databasepb.Spec, secrets *databasepb.Secrets, addr string, admin bool) string
	// Observe returns what the members have published in the lock, by their names. It also reports whether the members
	// are set to synchronous replication.
	Observe(keys []Key) (members map[string]Observed, synchronous bool)
}

// Traits are the constants of an engine.
type Traits struct {
	Port     int
	Variable string // the variable in which apps expect the URL, such as "DATABASE_URL"
	User     string // the user of the base image who runs the member
	// Revision rises with each release whose Files take effect only when a member starts. The next job restarts the
	// members.
	Revision uint32
	// Packages has Debian packages by their programs. A package is installed if the base image lacks its program.
	Packages map[string]string
	// Format is a shell command that prints what an image must share with another one to use its data.
	Format string
	// Restores reports whether an image with the second format can restore backups that were made with the first
	// format.
	Restores func(backups, image string) bool
	// Upgrades reports whether ActionUpgrade leads from one format to another. It is nil if the engine lacks that action.
	Upgrades func(from, to string) bool
	// Client is the program for users. It is given the URL without the password, which is in PasswordVariable.
	Client           []string
	PasswordVariable string
	ClientArgs       func(*url.URL) []string // returns what Client is given instead of the URL; optional

	Asynchronous  bool // no write waits for a replica, so any replica can take over, and the last writes may be lost
	Snapshots     bool // changes are not archived, so a restore goes to a backup, not to a time
	CreatesBucket bool // the first backup creates a missing bucket

	PasswordNeedsRestart bool // members read the password of apps only when they start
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
	// ServerName is what members name in the TLS handshake, to be shown the cluster's certificate for the IP address.
	// It is empty while a server may not know the name.
	ServerName string
}

// Key is a key of a database in the lock.
type Key struct {
	Name  string
	Value []byte
	Lease int64
}

// StateCopying is the state of a replica that fetches all data from its primary, or tries to.
const StateCopying = "copying the primary's data"

// Observed is what a member says about itself.
type Observed struct {
	Status    *databasepb.MemberStatus // without the fields Member and InstanceId
	Task      string                   // the variable TASK of the member's container
	Lease     int64                    // the lease of the member's keys, and of the lock if the member is the primary
	Promotion Promotion                // of the primary; zero if it has always been that, or if the engine keeps no record
}

// Promotion says when a member has become the primary, and in whose place.
type Promotion struct {
	At   time.Time
	From string // the name of a member; empty for the member with which the database began
}

// Quote returns a text as one word for a shell.
func Quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

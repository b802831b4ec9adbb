package projectfile

import (
	"regexp"
	"slices"
	"strconv"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"

	"waypoint/internal/hclfile"
)

// DatabaseNameRule describes valid names of databases in messages. They are host names.
const DatabaseNameRule = `must begin with a letter and contain at most 32 lower-case letters, digits and "-"`

// MaxDatabaseName is the length of the longest name of a database.
const MaxDatabaseName = 32

var databaseName = regexp.MustCompile(`^[a-z]([a-z0-9-]{0,30}[a-z0-9])?$`)

// ValidDatabaseName reports whether a database can have the name.
func ValidDatabaseName(name string) bool { return databaseName.MatchString(name) }

// databaseHeader is the part of a database's block that is decoded first, before any expression is evaluated.
type databaseHeader struct {
	Name      string    `hcl:"name,label"`
	NameRange hcl.Range `hcl:"name,label_range"`
	Body      hcl.Body  `hcl:",remain"`
}

// databaseBlock declares a [database](../guides/databases.md) for all apps of the project. The label of the block is the
// database's name. Each workspace gets a database of its own.
type databaseBlock struct {
	// The `use` block selects the engine, [`postgres`](plugins.md#database-postgres) or
	// [`redis`](plugins.md#database-redis), and contains that engine's attributes. It is required.
	Use useBlock `hcl:"use,block"`
	// Variable names the environment variable in which apps get the URL of the database. The default depends on the
	// engine, such as `DATABASE_URL`. Further databases of the same engine put their name in front, as in
	// `NAME_DATABASE_URL`.
	Variable      string    `hcl:"variable,optional"`
	VariableRange hcl.Range `hcl:"variable,attr_value_range"`
	// Members is the number of copies of the database, each on its own machine, and must be 1 or 3. By default, the
	// database has one member, three as soon as the swarm has three machines, and four with five servers, so that any two
	// machines can fail. For Redis, 1 keeps its volume on one machine, and otherwise the volume has the cluster's number of copies.
	Members      int       `hcl:"members,optional"`
	MembersRange hcl.Range `hcl:"members,attr_value_range"`
	// Resources limits each member. The key `cpu` is a number of cores, and `memory` is a size such as `"2GB"`.
	// By default, there are no limits.
	Resources map[string]string `hcl:"resources,optional"`
	// FormerVolumes names the volumes in which a container kept this data before there was a `database` block. While
	// one of them exists, or a container of Docker Compose for a service of this name, the database is created only
	// with `-switch-database`. There are none by default.
	FormerVolumes []string `hcl:"former_volumes,optional"`
	// Cache, if true, says that apps can do without the data of this Redis. No response then waits for its volume, and it is
	// flushed by a restore. Never set it for a queue. The default is false.
	Cache bool `hcl:"cache,optional"`
	// BackedUp, if false, keeps the database's backups out of the [cluster's bucket](../operations/backups.md). They
	// stay on the machines of its members. The default is true.
	BackedUp *bool                `hcl:"backup,optional"`
	Backup   *databaseBackupBlock `hcl:"backup,block"`
}

// databaseBackupBlock changes how a database is backed up. You rarely need it, because databases go to the
// [cluster's bucket](../operations/backups.md) by themselves. **Without any bucket, the backups stay on the machines of
// the database's members, and are lost with them.**
type databaseBackupBlock struct {
	Store storeBlock `hcl:",remain"`
	Range hcl.Range  `hcl:",def_range"`
}

// Database is an evaluated database block.
type Database struct {
	Name      string
	Use       *Use
	Variable  string // empty for the default
	Members   int    // 0 for the default
	Resources map[string]string
	Backup    Backup
	NoBackup  bool // it is left out of the cluster's bucket
	Cache     bool
	// FormerVolumes are the volumes that may have data which the database is to take over.
	FormerVolumes  []string
	HasBackupBlock bool

	// A job sets App and URL if it runs the database as an app, and not as members.
	App *App
	URL string
}

// addDatabase evaluates the block of a database and adds it to the project, which must have its apps already.
func (l *loader) addDatabase(header databaseHeader, scope *hcl.EvalContext) hcl.Diagnostics {
	if !ValidDatabaseName(header.Name) {
		return hcl.Diagnostics{hclfile.Invalid(header.NameRange, "Invalid name",
			"The name "+strconv.Quote(header.Name)+" of this database "+DatabaseNameRule+".")}
	}
	taken := l.project.App(header.Name) != nil
	for _, other := range l.project.Databases {
		taken = taken || other.Name == header.Name
	}
	if taken {
		return hcl.Diagnostics{hclfile.Invalid(header.NameRange, "Duplicate name",
			"This file already has an app or a database named "+strconv.Quote(header.Name)+".")}
	}
	var block databaseBlock
	if diags := gohcl.DecodeBody(header.Body, scope, &block); diags.HasErrors() {
		return diags
	}
	hasBackupBlock := block.Backup != nil
	if !hasBackupBlock {
		block.Backup = &databaseBackupBlock{}
	}
	backup, diags := block.Backup.Store.evaluate(l, block.Backup.Range)
	if block.Backup.Store.To == "" && block.Backup.Store.Password != "" {
		diags = append(diags, hclfile.Invalid(block.Backup.Store.PasswordRange, "Missing bucket",
			`Only backups in a bucket are encrypted: set "to", or remove the password.`))
	}
	noBackup := block.BackedUp != nil && !*block.BackedUp
	if noBackup && block.Backup.Store.To != "" {
		diags = append(diags, hclfile.Invalid(block.Backup.Range, "Conflicting backup",
			`This block names a bucket: remove "to", or "backup = false".`))
	}
	if block.Variable != "" && !variableName.MatchString(block.Variable) {
		diags = append(diags, hclfile.Invalid(block.VariableRange, "Invalid name",
			"This must be the name of an environment variable, such as \"DATABASE_URL\"."))
	}
	if n := block.Members; n != 0 && n != 1 && n != 3 {
		diags = append(diags, hclfile.Invalid(block.MembersRange, "Invalid number",
			"A database has 1 or 3 members: of two, neither could go on alone without risking writes."))
	}
	l.project.Databases = append(l.project.Databases, &Database{
		Name:      header.Name,
		Use:       l.newUse(&block.Use, block.Use.Body, scope),
		Variable:  block.Variable,
		Members:   block.Members,
		Resources: block.Resources,
		Backup:    backup,
		NoBackup:  noBackup,
		Cache:     block.Cache,

		FormerVolumes:  block.FormerVolumes,
		HasBackupBlock: hasBackupBlock,
	})
	return diags
}

// AddFirst adds the app of a database, which is ready before the apps of the file start.
func (p *Project) AddFirst(first *App) {
	for _, app := range p.Apps {
		if app.Deploy != nil && !p.IsDatabase(app) {
			app.Dependencies = append(app.Dependencies, Dependency{App: first.Name, Condition: Ready})
		}
	}
	p.Apps = slices.Insert(p.Apps, 0, first)
}

// IsDatabase reports whether an app is that of a database block.
func (p *Project) IsDatabase(app *App) bool {
	return slices.ContainsFunc(p.Databases, func(db *Database) bool { return db.App == app })
}

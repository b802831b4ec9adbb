package projectfile

import (
	"regexp"
	"strconv"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"

	"waypoint/internal/hclfile"
)

// DatabaseNameRule describes valid names of databases in messages. They are host names.
const DatabaseNameRule = `must begin with a letter and contain at most 32 lower-case letters, digits and "-"`

// MaxDatabaseName is the length of the longest name of a database.
const MaxDatabaseName = 32

var (
	databaseName = regexp.MustCompile(`^[a-z]([a-z0-9-]{0,30}[a-z0-9])?$`)
)

// ValidDatabaseName reports whether a database can have the name.
func ValidDatabaseName(name string) bool { return databaseName.MatchString(name) }

type (
	// databaseHeader is the part of a database that is read first.
	databaseHeader struct {
		Name      string    `hcl:"name,label"`
		NameRange hcl.Range `hcl:"name,label_range"`
		Body      hcl.Body  `hcl:",remain"`
	}
	// databaseBlock is a database for all apps of the project. Each workspace has its own.
	databaseBlock struct {
		Use           useBlock             `hcl:"use,block"`
		Variable      string               `hcl:"variable,optional"` // in which apps get its URL; default: the engine's, such as DATABASE_URL, and for a later one of the same engine NAME_DATABASE_URL
		VariableRange hcl.Range            `hcl:"variable,attr_value_range"`
		Members       int                  `hcl:"members,optional"` // 1 or 3; default: 3 as soon as three machines are in the swarm
		MembersRange  hcl.Range            `hcl:"members,attr_value_range"`
		Resources     map[string]string    `hcl:"resources,optional"` // limits for each member: cpu, in cores, and memory, such as "2GB"
		Backup        *databaseBackupBlock `hcl:"backup,block"`
	}
	// databaseBackupBlock says where and how often a database is backed up. Without it, the defaults apply.
	databaseBackupBlock struct {
		Store storeBlock `hcl:",remain"`
		Range hcl.Range  `hcl:",def_range"`
	}
)

// Database is a database block.
type Database struct {
	Name      string
	Use       *Use
	Variable  string // empty: the default
	Members   int    // 0: the default
	Resources map[string]string
	Backup    Backup
}

// add evaluates the block and adds it to the project, which has its apps already.
func (h databaseHeader) add(l *loader, scope *hcl.EvalContext) hcl.Diagnostics {
	if !ValidDatabaseName(h.Name) {
		return hcl.Diagnostics{hclfile.Invalid(h.NameRange, "Invalid name", "The name "+strconv.Quote(h.Name)+" of this database "+DatabaseNameRule+".")}
	}
	taken := l.project.App(h.Name) != nil
	for _, other := range l.project.Databases {
		taken = taken || other.Name == h.Name
	}
	if taken {
		return hcl.Diagnostics{hclfile.Invalid(h.NameRange, "Duplicate name", "This file already has an app or a database named "+strconv.Quote(h.Name)+".")}
	}
	var block databaseBlock
	if diags := gohcl.DecodeBody(h.Body, scope, &block); diags.HasErrors() {
		return diags
	}
	if block.Backup == nil {
		block.Backup = &databaseBackupBlock{}
	}
	backup, diags := block.Backup.Store.evaluate(l, block.Backup.Range)
	if block.Backup.Store.To == "" && block.Backup.Store.Password != "" {
		diags = append(diags, hclfile.Invalid(block.Backup.Store.PasswordRange, "Missing bucket", `Only backups in a bucket are encrypted: set "to", or remove the password.`))
	}
	if block.Variable != "" && !variableName.MatchString(block.Variable) {
		diags = append(diags, hclfile.Invalid(block.VariableRange, "Invalid name", "This must be the name of an environment variable, such as \"DATABASE_URL\"."))
	}
	if n := block.Members; n != 0 && n != 1 && n != 3 {
		diags = append(diags, hclfile.Invalid(block.MembersRange, "Invalid number", "A database has 1 or 3 members: of two, neither could go on alone without risking writes."))
	}
	l.project.Databases = append(l.project.Databases, &Database{
		Name: h.Name, Variable: block.Variable, Members: block.Members, Resources: block.Resources, Backup: backup,
		Use: &Use{Plugin: block.Use.Plugin, Range: block.Use.PluginRange, body: block.Use.Body, scope: scope, dir: l.dir, evaluator: l.evaluator},
	})
	return diags
}

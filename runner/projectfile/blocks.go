package projectfile

import (
	"github.com/hashicorp/hcl/v2"
)

// The types of attributes that are evaluated later than their block, with more variables. Their
// comments are the types in docs/reference/project-file.md.
type (
	anyExpr  = hcl.Expression // any type
	boolExpr = hcl.Expression // bool
	textExpr = hcl.Expression // string
	mapExpr  = hcl.Expression // map of strings
	typeExpr = hcl.Expression // type
)

// The blocks of a project file. docs/reference/project-file.md is generated from them: the comment of a type
// documents its block, and the comment of a field the attribute. Attributes that a struct does not
// name are errors, unless it has a remain field.
type (
	// rootBlock is the top level of the file.
	rootBlock struct {
		Project           textExpr         `hcl:"project"`                     // name of the project; it can use workspace.name, but no variables
		Labels            mapExpr          `hcl:"labels,optional"`             // for all apps; see labels of an app
		DisableEntrypoint boolExpr         `hcl:"disable_entrypoint,optional"` // for all apps; see disable_entrypoint of an app
		Variables         []variableBlock  `hcl:"variable,block"`
		Config            *laterBlock      `hcl:"config,block"`   // for all apps; see config of an app
		Runner            []laterBlock     `hcl:"runner,block"`   // where remote operations take the project from
		Plugins           []namedBlock     `hcl:"plugin,block"`   // has no effect
		Pipelines         []namedBlock     `hcl:"pipeline,block"` // has no effect
		Databases         []databaseHeader `hcl:"database,block"` // a database
		Apps              []appHeader      `hcl:"app,block"`      // an application
	}
	// variableBlock declares a variable that expressions can use as var.NAME.
	variableBlock struct {
		Name        string         `hcl:"name,label"`
		Range       hcl.Range      `hcl:",def_range"`
		Type        typeExpr       `hcl:"type,optional"`        // string, number, bool, any, list(TYPE), set(TYPE), map(TYPE), object({ NAME = TYPE }) or tuple([TYPE]); default: that of default
		Default     *hcl.Attribute `hcl:"default,optional"`     // value if no other is given; it can use workspace.name, path.project and functions; without it, operations need one
		Description string         `hcl:"description,optional"` // for readers of the file
		Sensitive   *bool          `hcl:"sensitive,optional"`   // hide the value in the output of jobs; default: only if it comes from "waypoint project apply -var"
		Env         []string       `hcl:"env,optional"`         // environment variables of the runner that give the default; the first one that is not empty counts
		EnvFile     string         `hcl:"env_file,optional"`    // a .env file that has those, or the variable's own name, if the environment lacks them; it need not exist
	}
	// appHeader is the part of an app that is read first.
	appHeader struct {
		Name      string    `hcl:"name,label"`
		NameRange hcl.Range `hcl:"name,label_range"`
		Body      hcl.Body  `hcl:",remain"`
	}
	// appBlock is an application. Its name is unique in the project.
	appBlock struct {
		Path       string        `hcl:"path,optional"`   // directory of the app, relative to the project's; default: the project's
		Labels     mapExpr       `hcl:"labels,optional"` // labels for expressions, as in labels["env"]; "waypoint/workspace" is the workspace
		Runner     []laterBlock  `hcl:"runner,block"`    // has no effect
		Parts      partsBlock    `hcl:",remain"`
		Workspaces []scopedBlock `hcl:"workspace,block"` // what is different in the workspace with this name: all of the above except path, labels and runner
	}
	// partsBlock is what a workspace can override in an app.
	partsBlock struct {
		Before            []string     `hcl:"before_release,optional"`     // command that runs once in an instance of each new version before it gets traffic
		DisableEntrypoint boolExpr     `hcl:"disable_entrypoint,optional"` // run the app without the entrypoint: no logs, exec, configuration and URL
		URL               *urlBlock    `hcl:"url,block"`
		Health            *healthBlock `hcl:"health,block"`
		Config            *configBlock `hcl:"config,block"`
		Build             *buildBlock  `hcl:"build,block"`
		Deploy            *stageBlock  `hcl:"deploy,block"`  // runs instances of what was built
		Release           *stageBlock  `hcl:"release,block"` // directs requests to them

		Backups   []volumeBackupBlock `hcl:"backup,block"`
		Schedules []scheduleBlock     `hcl:"schedule,block"`
	}
	// buildBlock builds the app and, with a registry, uploads the result.
	buildBlock struct {
		Registry *stageBlock `hcl:"registry,block"` // uploads what was built
		Stage    stageBlock  `hcl:",remain"`
	}
	// stageBlock is a stage of an operation.
	stageBlock struct {
		Labels            mapExpr       `hcl:"labels,optional"`             // added to those of the app in this stage
		DisableEntrypoint boolExpr      `hcl:"disable_entrypoint,optional"` // like disable_entrypoint of the app; also allowed in a use block
		Use               *useBlock     `hcl:"use,block"`
		Hooks             []hookBlock   `hcl:"hook,block"`
		Workspaces        []scopedBlock `hcl:"workspace,block"` // another use block, hooks and disable_entrypoint for the workspace with this name
		Selectors         []namedBlock  `hcl:"label,block"`     // not supported; use a workspace block
	}
	// useBlock selects a plugin by its name and configures it.
	useBlock struct {
		Plugin      string    `hcl:"plugin,label"`
		PluginRange hcl.Range `hcl:"plugin,label_range"`
		Body        hcl.Body  `hcl:",remain"`
	}
	// hookBlock runs a command in the app's directory before or after a stage.
	hookBlock struct {
		When      textExpr `hcl:"when"`                // "before" or "after"
		Command   anyExpr  `hcl:"command"`             // the program and its arguments, as a list
		OnFailure textExpr `hcl:"on_failure,optional"` // "fail" (default), or "continue" to ignore a failure
	}
	// scopedBlock is a block for one workspace.
	scopedBlock struct {
		Name string   `hcl:"name,label"`
		Body hcl.Body `hcl:",remain"`
	}
	// laterBlock is a block that is not decoded here.
	laterBlock struct {
		Body hcl.Body `hcl:",remain"`
	}
	// namedBlock is a block that has no effect.
	namedBlock struct {
		Name  string    `hcl:"name,label"`
		Range hcl.Range `hcl:",def_range"`
		Body  hcl.Body  `hcl:",remain"`
	}
)

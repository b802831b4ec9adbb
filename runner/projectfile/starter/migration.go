package starter

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// This file finds how an app in JavaScript migrates its database. That happens before a release, because builds reach none.

const (
	prismaSchema = "prisma/schema.prisma"
	// unusedFile ends the assignment that gives a build a SQLite database of its own.
	unusedFile = "=file:unused"
)

var (
	migrationCommand = regexp.MustCompile(`\b(prisma (migrate|db push)|drizzle-kit (migrate|push)|(knex|payload|mikro-orm|kysely|dbmate) (migrat|up)|` +
		`db:migrate|migration:run|node-pg-migrate|(tsx|node|bun|ts-node) \S*migrate\S*\.[cm]?[jt]s)`)
	scriptList = regexp.MustCompile(`^(?:run-[sp]|npm-run-all2?)((?: +\w[\w:.-]*)+)$`)
	oneScript  = regexp.MustCompile(`^(?:npm run|pnpm(?: run)?|yarn(?: run)?|bun run) (\w[\w:.-]*)$`)
)

// prismaDir returns the directory in which Prisma finds a schema.
func prismaDir(schema string) string { return path.Dir(path.Dir(schema)) }

// generateClient returns the commands that generate Prisma's client. For queries in SQL, that takes a migrated database.
func (v *server) generateClient(schema string) string {
	prisma := strings.Join(append(v.src.packageManager().exec, "prisma"), " ")
	if !v.src.is(path.Join(path.Dir(schema), "sql"), fs.FileMode.IsDir) {
		return prisma + " generate"
	}

	if slices.ContainsFunc(v.placeholders, func(p string) bool { return strings.HasSuffix(p, unusedFile) }) {
		return prisma + " migrate deploy && " + prisma + " generate --sql"
	}
	v.warn(`the queries in prisma/sql need "prisma generate --sql" with a migrated database: add that to the Dockerfile`)
	return prisma + " generate"
}

// buildSteps returns the commands that build the app, and those of its script that migrate a database instead.
func (s sources) buildSteps() (build, migrations []string) {
	script, program := s.npm.firstScript("heroku-postbuild", "build"), s.packageManager().program
	if script == "" {
		return nil, nil
	}

	for _, name := range []string{"pre" + script, script, "post" + script} {
		for _, step := range s.npm.steps(name, program, 0) {
			if s.npm.migrates(step) {
				migrations = append(migrations, step)
			} else {
				build = append(build, step)
			}
		}
	}
	if len(migrations) == 0 {
		return []string{program + " run " + script}, nil
	}
	// Outside of a script, the programs of packages are not found otherwise.
	return slices.Insert(build, 0, `export PATH="$PWD/node_modules/.bin:`+appDir+`/node_modules/.bin:$PATH"`), migrations
}

// steps splits a script into its commands. It also splits the scripts that these run, if only a part of one migrates.
func (m manifest) steps(script, program string, depth int) (steps []string) {
	const maxDepth = 2
	var parts []string
	for part := range strings.SplitSeq(m.Scripts.byName[script], "&&") {
		part = strings.Join(strings.Fields(part), " ")
		if listed := scriptList.FindStringSubmatch(part); listed != nil {
			for name := range strings.FieldsSeq(listed[1]) {
				parts = append(parts, program+" run "+name)
			}
		} else if part != "" {
			parts = append(parts, part)
		}
	}

	const maxParts = 16
	for _, part := range parts[:min(len(parts), maxParts)] {
		called := oneScript.FindStringSubmatch(part)
		if called != nil && depth < maxDepth && strings.Contains(m.Scripts.byName[called[1]], "&&") && m.migrates(part) {
			steps = append(steps, m.steps(called[1], program, depth+1)...)
		} else {
			steps = append(steps, part)
		}
	}
	return steps
}

func (m manifest) migrates(command string) bool {
	if called := oneScript.FindStringSubmatch(command); called != nil {
		command += "\n" + m.commands(called[1])
	}
	return migrationCommand.MatchString(command)
}

// planMigration takes the commands that buildSteps has found, or else those of the app's tools.
func (v *server) planMigration(fromBuild []string) {
	manager := v.src.packageManager()
	schema := v.src.nearest(prismaSchema)
	switch {
	case len(fromBuild) > 0:
		v.Migration = shell(strings.Join(fromBuild, " && "))
		v.warn(`the script "build" migrates the database, which no build reaches, so that step runs before each release instead`)
	case schema != "": // A script would rather run "migrate dev", which may reset the database.
		v.migrateIn(prismaDir(schema), append(manager.exec, "prisma", "migrate", "deploy"))
		if len(listSources(path.Join(v.src.dir, path.Dir(schema)), "").glob("migrations/*/migration.sql")) == 0 {
			v.warn(`prisma/migrations has no migration, so the database gets no tables: run "prisma migrate dev", and commit the result`)
		}
	default:
		v.findMigration()
	}
}

// findMigration looks at the app, and then at the packages that it uses.
func (v *server) findMigration() {
	manager := v.src.packageManager()
	isJournal := func(file string) bool { return strings.HasSuffix(file, "/meta/_journal.json") }
	for _, p := range slices.Insert(slices.Clone(v.src.usedPackages()), 0, usedPackage{v.src, "."}) {
		if script := p.src.npm.firstScript("db:migrate", "migrate"); script != "" {
			v.migrateIn(p.path, []string{manager.program, "run", script})
			return
		}
		if p.src.npm.uses("drizzle-kit") && slices.ContainsFunc(p.src.files, isJournal) {
			v.migrateIn(p.path, append(manager.exec, "drizzle-kit", "migrate"))
			return
		}
	}

	if v.src.links("drizzle-kit") {
		v.warn(`Drizzle has no migrations, so the database gets no tables: run "drizzle-kit generate", ` +
			`and let before_release run "drizzle-kit migrate"`)
	}
}

func (v *server) migrateIn(dir string, command []string) {
	v.Migration = command
	if dir != "." {
		v.Migration = shell("cd " + dir + " && " + strings.Join(command, " "))
	}
}

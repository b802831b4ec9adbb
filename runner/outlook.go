package runner

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// Outlook says what a project survives, as far as its file tells.
type Outlook struct {
	Survives, Backups []string // sentences
	NoBackup          []string // the names of the volumes and the paths of the directories that have no backup
}

// outlookOf returns the outlook of a project. The maps are by the names of apps.
func outlookOf(
	project *projectfile.Project, durability map[string]plugin.Durability, demands map[string]plugin.Demands,
) Outlook {
	var o Outlook
	var databaseApps []string
	if project.Translation != nil {
		databaseApps = project.Translation.DatabaseApps
	}
	// A file that "waypoint init" is just writing will hide the Compose files.
	toDatabases := `run "waypoint init -databases" on the Compose file, and use the waypoint.hcl that it writes.`
	if filepath.Base(project.Path) == projectfile.FileName {
		toDatabases = `remove waypoint.hcl and run "waypoint init -databases".`
	}
	var stateless, withCopies, pinned, standalone, fragile []string
	backedUp := map[string]bool{}
	for _, app := range project.Apps {
		for _, backup := range app.Backups {
			backedUp[backup.Volume] = true
		}
	}
	staysOnMachine := func(d plugin.Data) bool {
		isPlain := func(v projectfile.Volume) bool { return v.Name == d.Volume && v.Copies == 1 }
		return d.Volume == "" || slices.ContainsFunc(project.Volumes, isPlain)
	}
	for _, app := range project.Apps {
		lasting, isKnown := durability[app.Name]
		places := lasting.Data
		switch {
		case !isKnown || app.Task:
		case !lasting.Restarts:
			fragile = append(fragile, app.Name)
		case demands[app.Name].Standalone:
			standalone = append(standalone, app.Name)
		case len(places) == 0 && !slices.Contains(databaseApps, app.Name): // A database's image has a VOLUME.
			stateless = append(stateless, app.Name)
		case slices.ContainsFunc(places, staysOnMachine):
			pinned = append(pinned, app.Name)
		default:
			withCopies = append(withCopies, app.Name)
		}
		for _, place := range places {
			if !backedUp[place.Volume] {
				o.NoBackup = append(o.NoBackup, place.Name)
			}
		}
	}
	o.NoBackup = slices.Compact(slices.Sorted(slices.Values(o.NoBackup)))
	var databases, withoutBucket []string
	for _, db := range project.Databases {
		databases = append(databases, db.Name)
		if db.Backup.Store.GetBucket() == "" {
			withoutBucket = append(withoutBucket, db.Name)
		}
	}
	o.Survives = slices.Concat(
		about(stateless, "a crash, a reboot and, in a cluster of several machines, the loss of a machine."),
		about(withCopies, `a crash, a reboot and, only in a cluster made with "waypoint machine init", `+
			`the loss of a machine.`),
		about(pinned, "a crash and a reboot, but not the loss of the one machine that has the data."),
		about(standalone, "a crash and a reboot, but not the loss of the machine, because the app is standalone."),
		about(fragile, `neither a crash nor a reboot, because of restart = "never".`),
		about(databases, "a crash, a reboot and, with three members on three machines, the loss of a machine."),
		about(databaseApps, `a database in a single container, without failover. For PostgreSQL and Redis, `+
			toDatabases),
	)
	o.Backups = slices.Concat(
		about(o.NoBackup, "no backup. Add a backup block to the app for each volume (see docs/guides/volumes.md)."),
		about(withoutBucket, `backups only on the machines of the database. Set "to" in its backup block.`),
	)
	if project.Translation != nil && len(o.NoBackup) == 0 {
		o.Backups = append(o.Backups, "What an image keeps in a VOLUME that the files do not name has no backup.")
	}
	return o
}

// about returns a sentence about some names, or none if there are no names.
func about(names []string, text string) []string {
	const maxNames = 12
	if len(names) == 0 {
		return nil
	}
	subject := strings.Join(names[:min(len(names), maxNames)], ", ")
	if len(names) > maxNames {
		subject += fmt.Sprintf(" and %d more", len(names)-maxNames)
	}
	return []string{subject + ": " + text}
}

package runner

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"waypoint/internal/mobility"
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
	backedUp := map[string]bool{}
	for _, app := range project.Apps {
		for _, backup := range app.Backups {
			backedUp[backup.Volume] = true
		}
	}
	for _, lasting := range durability {
		for _, place := range lasting.Data {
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
		appsSurvive(project, durability, demands),
		about(databases, "a crash, a reboot and, with three members on three machines, the loss of a machine."),
		about(databaseApps, `a database in a single container, without failover. For PostgreSQL and Redis, `+
			databasesAdvice(project)),
	)
	o.Backups = slices.Concat(
		about(o.NoBackup, `no backup block. "waypoint backup setup" backs up all volumes, but no directory of a machine.`),
		about(withoutBucket, `backups only on the machines of the database, unless you run "waypoint backup setup".`),
	)
	if project.Translation != nil && len(o.NoBackup) == 0 {
		o.Backups = append(o.Backups, `What an image keeps in a VOLUME has no backup, unless you run "waypoint backup setup".`)
	}
	return o
}

// databasesAdvice says how to translate the same project again, with database blocks.
func databasesAdvice(project *projectfile.Project) string {
	command := "waypoint init -databases"
	if project.Translation != nil && project.Translation.IsTemplate {
		command += " -from=. -name=" + project.Name
	}
	// A file that "waypoint init" is just writing will hide the Compose files.
	if filepath.Base(project.Path) == projectfile.FileName {
		return fmt.Sprintf("remove waypoint.hcl and run %q.", command)
	}
	return fmt.Sprintf("run %q on the Compose file, and use the waypoint.hcl that it writes.", command)
}

// appsSurvive returns sentences that say what the apps survive.
func appsSurvive(
	project *projectfile.Project, durability map[string]plugin.Durability, demands map[string]plugin.Demands,
) []string {
	moves := volumesMove(project, durability)
	var stateless, withCopies, placed, tied, pinned, standalone, fragile []string
	for _, app := range project.Apps {
		lasting, isKnown := durability[app.Name]
		facts := mountFacts(lasting, moves)
		facts.Standalone = demands[app.Name].Standalone
		if project.Translation != nil && slices.Contains(project.Translation.DatabaseApps, app.Name) {
			facts.Copies = true // A database's image has a VOLUME.
		}
		switch platform := mobility.Of(facts); {
		case !isKnown || app.Task:
		case !lasting.Restarts:
			fragile = append(fragile, app.Name)
		case platform == mobility.Containers:
			standalone = append(standalone, app.Name)
		case !platform.Moves() && facts.Tied:
			tied = append(tied, app.Name)
		case !platform.Moves():
			pinned = append(pinned, app.Name)
		case len(demands[app.Name].Placement) > 0:
			placed = append(placed, app.Name)
		case platform == mobility.OnCopies || len(lasting.Sources) > 0: // Other clusters mount sources from a machine.
			withCopies = append(withCopies, app.Name)
		default:
			stateless = append(stateless, app.Name)
		}
	}
	return slices.Concat(
		about(stateless, "a crash, a reboot and, in a cluster of several machines, the loss of a machine."),
		about(withCopies, `a crash, a reboot and, only in a cluster made with "waypoint machine init", `+
			`the loss of a machine.`),
		about(placed, "a crash and a reboot, but not the loss of the machine unless another one matches the placement."),
		about(tied, "a crash and a reboot, but not the loss of the one machine that has the data."),
		about(pinned, "a crash and a reboot, but not the loss of the machine, because a bind keeps the app there."),
		about(standalone, "a crash and a reboot, but not the loss of the machine, because the app is standalone."),
		about(fragile, `neither a crash nor a reboot, because of restart = "never".`),
	)
}

// volumesMove says for each volume of a project whether another machine can take it over. An app that is tied to its
// machine keeps its volumes there, and these tie the other apps that mount them.
func volumesMove(project *projectfile.Project, durability map[string]plugin.Durability) map[string]bool {
	moves := map[string]bool{}
	for _, lasting := range durability {
		for _, name := range lasting.Volumes {
			moves[name] = true
		}
	}
	for _, v := range project.Volumes {
		moves[v.Name] = v.Copies != 1
	}
	for changed := true; changed; {
		changed = false
		for _, lasting := range durability {
			isTied := mountFacts(lasting, moves).Tied
			for _, name := range slices.Concat(lasting.Volumes, lasting.Sources) {
				if isTied && moves[name] {
					moves[name] = false
					changed = true
				}
			}
		}
	}
	return moves
}

// mountFacts returns the facts about the mounts of an app. The map is that of volumesMove.
func mountFacts(lasting plugin.Durability, moves map[string]bool) mobility.Facts {
	facts := mobility.Facts{Tied: lasting.Tied, MachinePaths: lasting.MachinePaths}
	for _, name := range slices.Concat(lasting.Volumes, lasting.Sources) {
		if canMove, isVolume := moves[name]; canMove {
			facts.Copies = true
		} else if isVolume {
			facts.Tied = true
		}
	}
	return facts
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

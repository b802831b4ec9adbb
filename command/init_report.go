package command

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"waypoint/api/projectpb"
	"waypoint/runner"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// initReport is what "waypoint init" ends with. Its lists have whole sentences, unless they say otherwise.
type initReport struct {
	Path    string   `json:"path"`
	Project string   `json:"project"`
	Apps    []string `json:"apps"` // names
	// TranslatedFrom are the Compose files from which the project file has just been written.
	TranslatedFrom []string `json:"translated_from"`
	Registered     bool     `json:"registered"`
	// Reach says how the apps are reached from outside. It is known only after a translation.
	Reach    []string `json:"reach"`
	Survives []string `json:"survives"`
	// NoBackup are the names of the volumes and the paths of the directories that have no backup.
	NoBackup []string `json:"no_backup"`
	// Refused says what "waypoint up" would refuse now.
	Refused []string `json:"refused"`
	Next    string   `json:"next"`

	registered *projectpb.Project
	unset      []string // the sentences of Refused that are about variables without a value
	notAllowed string   // the sentence of Refused that is about allowances, if any
	backups    []string // sentences about NoBackup and about the backups of databases
}

// report returns the report for a project, which is nil if it has not been registered.
func (f *findings) report(project *projectpb.Project, workspace string) *initReport {
	r := &initReport{
		Path:           f.file.Path,
		Project:        f.file.Name,
		Apps:           append([]string{}, f.file.Apps...),
		TranslatedFrom: []string{},
		Registered:     project != nil,
		Reach:          []string{},
		Survives:       append([]string{}, f.data.survives...),
		NoBackup:       append([]string{}, f.data.noBackup...),
		Refused:        []string{},
		registered:     project,
		unset:          withoutValue(f.missing, project),
		backups:        f.data.backups,
	}
	if f.draft != nil {
		r.TranslatedFrom = f.draft.Files
		r.Reach = append(r.Reach, f.draft.Reach...)
		if len(r.NoBackup) == 0 {
			r.backups = append(r.backups, "What an image keeps in a VOLUME that the files do not name has no backup.")
		}
	}
	for _, err := range slices.Concat(f.values, f.lacking) {
		r.Refused = append(r.Refused, err.Error())
	}
	r.Refused = append(r.Refused, r.unset...)
	r.Next = f.next(workspace, len(r.unset) > 0)
	var granted []string // A project that is not registered yet will be new.
	if project != nil {
		granted = project.GetAllowances().Granted()
	}
	if err := runner.CheckAllowances(f.file.Name, f.demands, granted); err != nil {
		r.notAllowed = err.Error() + "."
		r.Refused = append(r.Refused, r.notAllowed)
		r.Next = "get the allowances, then " + r.Next
	}
	return r
}

// print writes what findings.print has not written.
func (r *initReport) print(w io.Writer) error {
	var b strings.Builder
	for _, message := range r.unset {
		fmt.Fprintf(&b, "Note: %s\n", message)
	}
	// For a file without data that the user has written, nothing of this would be news.
	if len(r.TranslatedFrom) > 0 || len(r.backups) > 0 {
		b.WriteString(section("How it is reached:", r.Reach))
		b.WriteString(section("What it survives:", r.Survives))
		b.WriteString(section("Backups:", r.backups))
	}
	if r.notAllowed != "" {
		b.WriteString(section(`What "waypoint up" refuses:`, []string{r.notAllowed}))
	}
	if r.Registered {
		fmt.Fprintf(&b, "Registered project %s with %s. Next: %s\n",
			r.registered.GetName(), describeApps(r.registered), r.Next)
	} else {
		fmt.Fprintf(&b, "Project not registered: no cluster configured. Next: waypoint login, then %s\n", r.Next)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// section returns a title with indented sentences below it, or nothing if there are no sentences.
func section(title string, sentences []string) string {
	if len(sentences) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString(title + "\n")
	for _, sentence := range sentences {
		b.WriteString("  " + sentence + "\n") // It is not wrapped, so that its commands can be copied.
	}
	return b.String()
}

// outlook says what a project survives, as far as its file tells.
type outlook struct {
	survives, backups []string // sentences
	noBackup          []string // as in initReport
}

// outlookOf returns the outlook of a project. The maps are by the names of apps, and databaseApps are the apps that
// are known to run a database.
func outlookOf(
	project *projectfile.Project, durability map[string]plugin.Durability, demands map[string]plugin.Demands,
	databaseApps []string,
) outlook {
	var o outlook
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
				o.noBackup = append(o.noBackup, place.Name)
			}
		}
	}
	o.noBackup = slices.Compact(slices.Sorted(slices.Values(o.noBackup)))
	var databases, withoutBucket []string
	for _, db := range project.Databases {
		databases = append(databases, db.Name)
		if db.Backup.Store.GetBucket() == "" {
			withoutBucket = append(withoutBucket, db.Name)
		}
	}
	o.survives = slices.Concat(
		about(stateless, "a crash, a reboot and, in a cluster of several machines, the loss of a machine."),
		about(withCopies, `a crash, a reboot and, only in a cluster made with "waypoint machine init", `+
			`the loss of a machine.`),
		about(pinned, "a crash and a reboot, but not the loss of the one machine that has the data."),
		about(standalone, "a crash and a reboot, but not the loss of the machine, because the app is standalone."),
		about(fragile, `neither a crash nor a reboot, because of restart = "never".`),
		about(databases, "a crash, a reboot and, with three members on three machines, the loss of a machine."),
		about(databaseApps, `a database in a single container, without failover. For PostgreSQL and Redis, `+
			`remove waypoint.hcl and run "waypoint init -databases".`),
	)
	o.backups = slices.Concat(
		about(o.noBackup, "no backup. Add a backup block to the app for each volume (see docs/guides/volumes.md)."),
		about(withoutBucket, `backups only on the machines of the database. Set "to" in its backup block.`),
	)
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

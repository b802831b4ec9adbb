package command

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"waypoint/api/projectpb"
	"waypoint/internal/allowance"
	"waypoint/runner"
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
	// Warnings name the settings without which apps can lose confirmed writes.
	Warnings []string `json:"warnings"`
	// Fill has the shell commands that fill the volumes which have just replaced directories of the machine.
	Fill []string `json:"fill"`
	// Refused says what "waypoint up" would refuse now.
	Refused []string `json:"refused"`
	Next    string   `json:"next"`

	registered *projectpb.Project
	unset      []string // the sentences of Refused that are about variables without a value
	notAllowed string   // the sentence of Refused that is about allowances, if any
	caveat     string
	backups    []string // sentences about NoBackup and about the backups of databases
}

// report returns the report for a project. The cluster's answer is nil if the project has not been registered.
func (f *findings) report(registered *projectpb.ApplyProjectResponse, workspace string) *initReport {
	project := registered.GetProject()
	expected := f.In(registered.GetProtection())
	r := &initReport{
		Path:           f.file.Path,
		Project:        f.file.Name,
		Apps:           append([]string{}, f.file.Apps...),
		TranslatedFrom: []string{},
		Registered:     project != nil,
		Reach:          []string{},
		Survives:       append([]string{}, expected.Survives...),
		NoBackup:       append([]string{}, expected.NoBackup...),
		Warnings:       append([]string{}, f.Warnings...),
		Refused:        []string{},
		Fill:           []string{},
		registered:     project,
		unset:          withoutValue(f.missing, project),
		caveat:         expected.Caveat,
		backups:        expected.Backups,
	}
	if f.draft != nil {
		r.TranslatedFrom = f.draft.Files
		r.Reach = append(r.Reach, f.draft.Reach...)
	}
	for _, err := range slices.Concat(f.Values, f.Lacking) {
		r.Refused = append(r.Refused, err.Error())
	}
	r.Refused = append(r.Refused, r.unset...)
	r.Next = f.next(workspace, len(r.unset) > 0)
	if f.draft != nil {
		r.addHostData(f, workspace)
	}
	var granted []string // A project that is not registered yet will be new.
	if project != nil {
		granted = allowance.In(project.GetAllowances(), cmp.Or(workspace, "default")).Granted()
	}
	if err := runner.CheckAllowances(f.file.Name, f.Demands, granted); err != nil {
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
	if r.caveat != "" {
		fmt.Fprintf(&b, "Note: %s\n", r.caveat)
	}
	// For a file without data that the user has written, nothing of this would be news.
	if len(r.TranslatedFrom) > 0 || len(r.backups) > 0 {
		b.WriteString(outlookSections(r.Reach, r.Survives, r.backups))
	}
	b.WriteString(section("Stop what writes to these directories, and fill their volumes where the files are:", r.Fill))
	if r.notAllowed != "" {
		b.WriteString(section(refusedTitle, []string{r.notAllowed}))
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

const refusedTitle = `What "waypoint up" refuses:`

func outlookSections(reach, survives, backups []string) string {
	return section("How it is reached:", reach) + section("What it survives:", survives) + section("Backups:", backups)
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

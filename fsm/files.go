package fsm

import (
	"slices"

	"waypoint/api/commandpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
)

// applyFiles changes the stored files of a project's row, whose version has not been raised yet.
func applyFiles(o *op, row *projectpb.Project, c *commandpb.ProjectApply) error {
	if !o.active(nodeVersion5) {
		return nil
	}
	isAdded := o.active(nodeVersion8) && row.GetSource().GetAutoInit() && slices.Contains(c.GetFiles().GetNames(), "waypoint.hcl")
	if err := checkJobChangesFiles(o, c, isAdded); err != nil {
		return err
	}
	if c.GetDeleteFiles() || row.GetSource() == nil {
		row.AddedFiles = nil
	}
	if isAdded {
		return addFiles(o, row, c)
	}
	// A template gets other passwords and volumes than a plain Compose file, so an edit must not change the kind.
	isTemplate := len(o.ProjectCounters(row.GetName())) == 0
	if row.GetFiles() != nil {
		isTemplate = row.GetFiles().GetIsTemplate()
	}
	if c.GetDeleteFiles() {
		row.Files = nil
	}
	// An edit leaves most of a stranger's text as it is, so it must not end the confinement.
	isFromCatalog := row.GetFiles().GetFromCatalog() || (c.GetFiles().GetFromCatalog() && o.active(nodeVersion9))
	if c.GetFiles() != nil {
		row.Files = &projectpb.StoredFiles{
			Names:       c.GetFiles().GetNames(),
			Sealed:      c.GetFiles().GetSealed(),
			Version:     row.GetVersion() + 1,
			UpdatedAt:   o.now,
			IsTemplate:  isTemplate,
			FromCatalog: isFromCatalog,
		}
	}
	if row.GetFiles() != nil && row.GetSource() != nil {
		return errBothOrigins(row)
	}
	return nil
}

// checkJobChangesFiles lets a job only propose added files, or withdraw its proposal.
func checkJobChangesFiles(o *op, c *commandpb.ProjectApply, isAdded bool) error {
	switch {
	case o.caller.job == nil || !o.active(nodeVersion8) || (c.GetFiles() == nil && !c.GetDeleteFiles()):
		return nil
	case !o.ProposesFiles(o.caller.job) || (c.GetFiles() != nil && !isAdded):
		return errs.New(errs.PermissionDenied, "only a user may change the stored files of a project that is deployed, or was edited")
	}
	return nil
}

// addFiles stores the files that jobs add to the commits of a project's repository.
func addFiles(o *op, row *projectpb.Project, c *commandpb.ProjectApply) error {
	if row.GetFiles() != nil && !c.GetDeleteFiles() {
		return errBothOrigins(row)
	}
	// Pushes run these files too, so they get no more power than their author has.
	row.SourceConfined = row.GetSourceConfined() || o.hasLimitedToken()
	row.Files = nil
	row.AddedFiles = &projectpb.StoredFiles{
		Names:      c.GetFiles().GetNames(),
		Sealed:     c.GetFiles().GetSealed(),
		Version:    row.GetVersion() + 1,
		UpdatedAt:  o.now,
		IsProposal: o.caller.job != nil,
	}
	return nil
}

func errBothOrigins(row *projectpb.Project) error {
	return errs.New(errs.Conflict,
		"project %q cannot have both a repository and stored files: remove one with -git=off or -file=off", row.GetName())
}

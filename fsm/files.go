package fsm

import (
	"waypoint/api/commandpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
)

// applyFiles changes the stored files of a project's row, whose version has not been raised yet.
func applyFiles(o *op, row *projectpb.Project, c *commandpb.ProjectApply) error {
	if !o.active(nodeVersion5) {
		return nil
	}
	// A template gets other passwords and volumes than a plain Compose file, so an edit must not change the kind.
	isTemplate := len(o.ProjectCounters(row.GetName())) == 0
	if row.GetFiles() != nil {
		isTemplate = row.GetFiles().GetIsTemplate()
	}
	if c.GetDeleteFiles() {
		row.Files = nil
	}
	if c.GetFiles() != nil {
		row.Files = &projectpb.StoredFiles{
			Names:      c.GetFiles().GetNames(),
			Sealed:     c.GetFiles().GetSealed(),
			Version:    row.GetVersion() + 1,
			UpdatedAt:  o.now,
			IsTemplate: isTemplate,
		}
	}
	if row.GetFiles() != nil && row.GetSource() != nil {
		return errs.New(errs.Conflict,
			"project %q cannot have both a repository and stored files: remove one with -git=off or -file=off",
			row.GetName())
	}
	return nil
}

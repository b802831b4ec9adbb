package projectfile

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/hashicorp/hcl/v2"

	"waypoint/internal/hclfile"
)

// defaultResticImage is the official image of restic.
const defaultResticImage = "restic/restic:0.18.1"

// volumeBackupBlock backs up one of the app's volumes at regular intervals, with restic. An app has one such block for
// each volume that is backed up. Without `to`, the backups go to up to two other machines of the cluster that run
// `waypoint runner agent`. See [backups of volumes](../guides/volumes.md).
type volumeBackupBlock struct {
	// Volume is the name of the volume, as in `volumes` of the deploy stage.
	Volume      string     `hcl:"volume"`
	VolumeRange hcl.Range  `hcl:"volume,attr_value_range"`
	Store       storeBlock `hcl:",remain"`
	// Image is the container image that makes the backups. It must have restic 0.14 or newer and a shell.
	// The default is `"restic/restic:0.18.1"`.
	Image string    `hcl:"image,optional"`
	Range hcl.Range `hcl:",def_range"`
}

// VolumeBackup is a backup block of an app.
type VolumeBackup struct {
	Backup
	Volume   string
	Image    string
	Position hclfile.Position // the position of the volume's name
}

// applyBackups adds backups to an app. The block of a workspace replaces the app's block for the same volume.
func (l *loader) applyBackups(app *App, blocks []volumeBackupBlock) hcl.Diagnostics {
	var diags hcl.Diagnostics
	// For workspaces that are not selected, the app is a throwaway without a name. See override.
	isSelected := app.Name != ""
	for i, block := range blocks {
		if slices.ContainsFunc(blocks[:i], func(other volumeBackupBlock) bool { return other.Volume == block.Volume }) {
			diags = append(diags, hclfile.Invalid(block.VolumeRange, "Duplicate backup",
				"The volume "+strconv.Quote(block.Volume)+" already has a backup block."))
		}
		if other := l.project.backingUp(block.Volume); other != nil && isSelected {
			diags = append(diags, hclfile.Invalid(block.VolumeRange, "Duplicate backup",
				"Apps share their volumes, and "+strconv.Quote(other.Name)+" already has a backup block for "+
					"this one."))
		}
		common, d := block.Store.evaluate(l, block.Range)
		diags = append(diags, d...)
		app.Backups = slices.DeleteFunc(app.Backups, func(old VolumeBackup) bool { return old.Volume == block.Volume })
		app.Backups = append(app.Backups, VolumeBackup{
			Backup:   common,
			Volume:   block.Volume,
			Image:    cmp.Or(block.Image, defaultResticImage),
			Position: hclfile.PositionOf(block.VolumeRange, l.dir),
		})
	}
	return diags
}

// backingUp returns the app that has a backup block for a volume, or nil.
func (p *Project) backingUp(volume string) *App {
	for _, app := range p.Apps {
		if slices.ContainsFunc(app.Backups, func(b VolumeBackup) bool { return b.Volume == volume }) {
			return app
		}
	}
	return nil
}

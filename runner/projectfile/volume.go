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

// volumeBackupBlock backs up one of the app's volumes by a schedule, with restic. An app has one for each such volume.
type volumeBackupBlock struct {
	Volume      string     `hcl:"volume"` // its name in volumes of the deploy stage
	VolumeRange hcl.Range  `hcl:"volume,attr_value_range"`
	Store       storeBlock `hcl:",remain"`
	Image       string     `hcl:"image,optional"` // with restic 0.14 or newer and a shell; default: "restic/restic:0.18.1"
	Range       hcl.Range  `hcl:",def_range"`
}

// VolumeBackup is a backup block of an app.
type VolumeBackup struct {
	Backup
	Volume   string
	Image    string
	Position hclfile.Position // of the volume's name
}

// applyBackups sets the backups of an app. The blocks of a workspace replace those for the same volumes.
func (a *App) applyBackups(l *loader, blocks []volumeBackupBlock) hcl.Diagnostics {
	var diags hcl.Diagnostics
	for i, block := range blocks {
		if slices.ContainsFunc(blocks[:i], func(other volumeBackupBlock) bool { return other.Volume == block.Volume }) {
			diags = append(diags, hclfile.Invalid(block.VolumeRange, "Duplicate backup", "The volume "+strconv.Quote(block.Volume)+" already has a backup block."))
		}
		if other := l.project.backingUp(block.Volume); other != nil && a.Name != "" {
			diags = append(diags, hclfile.Invalid(block.VolumeRange, "Duplicate backup", "Apps share their volumes, and "+strconv.Quote(other.Name)+" already has a backup block for this one."))
		}
		common, d := block.Store.evaluate(l, block.Range)
		diags = append(diags, d...)
		a.Backups = append(slices.DeleteFunc(a.Backups, func(old VolumeBackup) bool { return old.Volume == block.Volume }),
			VolumeBackup{Backup: common, Volume: block.Volume, Image: cmp.Or(block.Image, defaultResticImage), Position: hclfile.PositionOf(block.VolumeRange, l.dir)})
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

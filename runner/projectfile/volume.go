package projectfile

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/docker/go-units"
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"

	"waypoint/api/volumepb"
	"waypoint/internal/hclfile"
)

// maxCopies is the largest number of machines that can keep a volume.
const maxCopies = 5

// The range of a volume's size, in bytes. A smaller number has probably lost its unit.
const (
	minVolumeSize = 1 << 20
	maxVolumeSize = 1 << 50
)

// volumeHeader is the part of a volume's block that is decoded first, before any expression is evaluated.
type volumeHeader struct {
	Name      string    `hcl:"name,label"`
	NameRange hcl.Range `hcl:"name,label_range"`
	Body      hcl.Body  `hcl:",remain"`
}

// volumeBlock says how a volume is kept. The label of the block is the volume's name, as in `volumes` of an app's
// deploy stage. A volume needs no block. See [volumes with copies](../guides/volumes.md).
type volumeBlock struct {
	// Copies is the number of machines that keep the volume, from 1 to 5. With 1, a new volume is a plain Docker
	// volume, and a volume that has copies keeps only that of its primary machine. With more, an existing plain volume is
	// converted. By default, the cluster's setting applies, and a plain volume stays plain.
	Copies      *int      `hcl:"copies,optional"`
	CopiesRange hcl.Range `hcl:"copies,attr_value_range"`
	// Synchronous makes the answers that can confirm a write wait until a second machine has what was written, and
	// with five servers a third.
	// With false, a takeover can lose the writes of the last seconds. The default is true.
	Synchronous *bool `hcl:"synchronous,optional"`
	// Shared lets the versions of an app write to the volume side by side, so that a deployment stops nothing. Do not
	// set it for the files of a database. The default is false, except for an app with several replicas and a volume
	// with copies.
	Shared bool `hcl:"shared,optional"`
	// Size is how large the volume's files may become, such as `"10GB"`. Beyond it, the writes of its apps
	// [fail](../guides/volumes.md#when-a-volume-is-full). It does not limit a plain volume. By default, a volume may
	// grow until it reaches the reserve of its machine's store.
	Size      *string   `hcl:"size,optional"`
	SizeRange hcl.Range `hcl:"size,attr_value_range"`
	// Backup, if false, leaves the volume out of the backups in the [cluster's bucket](../operations/backups.md). The
	// default is true.
	Backup *bool `hcl:"backup,optional"`
	// MovedFrom names the [directory of a machine](../guides/compose.md#mounts) that the volume
	// replaces. Its apps are not deployed until you have created and filled the volume, except in forks and previews. By
	// default, a new volume starts empty.
	MovedFrom string `hcl:"moved_from,optional"`
}

// Volume is an evaluated volume block.
type Volume struct {
	Name         string
	Copies       int // 0 for the default
	Asynchronous bool
	Shared       bool
	NoBackup     bool
	MovedFrom    string
	Size         uint64           // in bytes; 0 for no limit
	Position     hclfile.Position // the position of the name
}

// addVolume evaluates the block of a volume and adds it to the project.
func (l *loader) addVolume(header volumeHeader, scope *hcl.EvalContext) hcl.Diagnostics {
	if slices.ContainsFunc(l.project.Volumes, func(other Volume) bool { return other.Name == header.Name }) {
		return hcl.Diagnostics{hclfile.Invalid(header.NameRange, "Duplicate volume",
			"This file already has a block for the volume "+strconv.Quote(header.Name)+".")}
	}
	var block volumeBlock
	if diags := gohcl.DecodeBody(header.Body, scope, &block); diags.HasErrors() {
		return diags
	}
	v := Volume{
		Name:         header.Name,
		Asynchronous: block.Synchronous != nil && !*block.Synchronous,
		Shared:       block.Shared,
		MovedFrom:    block.MovedFrom,
		NoBackup:     block.Backup != nil && !*block.Backup,
		Position:     hclfile.PositionOf(header.NameRange, l.dir),
	}
	if app := l.project.backingUp(v.Name); app != nil && v.NoBackup {
		return hcl.Diagnostics{hclfile.Invalid(header.NameRange, "Conflicting backup",
			"The app "+strconv.Quote(app.Name)+` has a backup block for this volume: remove that, or "backup = false".`)}
	}
	if block.Copies != nil {
		v.Copies = *block.Copies
		if v.Copies < 1 || v.Copies > maxCopies {
			return hcl.Diagnostics{hclfile.Invalid(block.CopiesRange, "Invalid number",
				"A volume is kept on 1 to "+strconv.Itoa(maxCopies)+" machines.")}
		}
	}
	if block.Size != nil {
		size, err := units.RAMInBytes(*block.Size)
		if err != nil || size < minVolumeSize || size > maxVolumeSize {
			return hcl.Diagnostics{hclfile.Invalid(block.SizeRange, "Invalid size",
				`Write a size from "1MB" to "1PB", such as "10GB".`)}
		}
		v.Size = uint64(size)
	}
	l.project.Volumes = append(l.project.Volumes, v)
	return nil
}

// volumeBackupBlock changes how one of the app's volumes is backed up. You rarely need it, because volumes go to the
// [cluster's bucket](../operations/backups.md) by themselves. Without any bucket, the block keeps backups on up to two
// other machines.
type volumeBackupBlock struct {
	// Volume is the name of the volume, as in `volumes` of the deploy stage. For a directory of the project or a `VOLUME`
	// of the image, it is the name that `waypoint volume list` shows, such as `"dir-uploads"`.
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
			Image:    cmp.Or(block.Image, volumepb.DefaultImage),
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

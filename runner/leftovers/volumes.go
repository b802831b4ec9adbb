package leftovers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"waypoint/api/volumepb"
	"waypoint/runner/engine"
	"waypoint/runner/volumes"
)

// attachment matches the end of the name of a volume that belongs to another one: the companion with its ID, and the
// files from before a restore.
var attachment = regexp.MustCompile(`(\.waypoint-id|-before-\d{8}-\d{6})$`)

// copies returns the IDs of the workspace's volumes with copies.
func (s *sweep) copies() (ids []string) {
	for _, v := range s.Known.GetVolumes() {
		if v.GetVolume().GetHasCopies() {
			ids = append(ids, v.GetVolume().GetId())
		}
	}
	return ids
}

func (s *sweep) removeVolumes(ctx context.Context) error {
	inventory, err := engine.NewInventory(ctx, s.engine)
	if err != nil {
		return err
	}
	var failures []error
	// An attachment goes before its volume, without which a later job could not tell whose it is.
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(inventory.Volumes))) {
		if !s.isLeftVolume(inventory, name) {
			if s.isRecorded(inventory, name) {
				s.kept = append(s.kept, fmt.Sprintf("volume %s stays, because others may use it too", name))
			}
			continue
		}
		err := s.patiently(ctx, func(ctx context.Context) error { return engine.RemoveVolume(ctx, s.engine, name) })
		if err != nil {
			failures = append(failures, fmt.Errorf("%w; remove what still mounts it, and try again", err))
			continue
		}
		s.removed["volume"]++
	}
	return errors.Join(failures...)
}

// isRecorded reports whether the workspace has a record of this very volume.
func (s *sweep) isRecorded(inventory *engine.Inventory, name string) bool {
	return slices.ContainsFunc(s.Known.GetVolumes(), func(v *volumepb.Volume) bool {
		return v.GetVolume().GetSource() == name && inventory.Has(volumes.ForPlugin(v.GetVolume()))
	})
}

// isLeftVolume reports whether a volume was made for the workspace, and is nobody else's. A record alone does not show
// that, because a deployment also takes a volume that a user or release 0.1 has made under its name in the project file.
func (s *sweep) isLeftVolume(inventory *engine.Inventory, name string) bool {
	labels := inventory.Volumes[name].Labels
	switch {
	case slices.Contains(s.Known.GetForeignVolumes(), name) && !s.isRecorded(inventory, name):
		return false
	case labels[engine.LabelCopies] != "":
		return slices.Contains(s.copies(), labels[engine.LabelCopies])
	case s.isOwn(labels):
		// Only the volumes of apps outlive their project, so only they say of which generation they are.
		generation, _ := strconv.ParseUint(labels[engine.LabelGeneration], 10, 32) // Without the label it is 0.
		isOfApp := labels[engine.LabelProject] != "" && labels[engine.LabelDatabase] == ""
		return !isOfApp || generation >= uint64(s.Since) || s.isRecorded(inventory, name)
	case labels[engine.LabelProject] != "":
		return false
	case attachment.MatchString(name):
		return s.isLeftVolume(inventory, attachment.ReplaceAllString(name, ""))
	}
	hasName := func(v *volumepb.Volume) bool { return v.GetVolume().GetSource() == name }
	return engine.IsAnonymous(name) && slices.ContainsFunc(s.Known.GetVolumes(), hasName)
}

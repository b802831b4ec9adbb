package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

const (
	// volumeDirSetting is the machine service's variable for the operator's directory on btrfs.
	volumeDirSetting = "WAYPOINT_VOLUME_DIR"
	// defaultVolumeCopies is how many machines of a new cluster keep a volume.
	defaultVolumeCopies = 3
)

// chooseVolumeCopies gives copies to the volumes of a new cluster, if a machine can keep them. An older cluster keeps
// its setting.
func (p *Plan) chooseVolumeCopies(s *survey) {
	p.volumeCopies = int(s.cluster.machineSettings().GetVolumeCopies())
	if p.fresh && slices.ContainsFunc(s.machines, func(f *facts) bool { return !f.platform.lacksBtrfs }) {
		p.volumeCopies = defaultVolumeCopies
	}
}

// examineVolumeDir finds out on which file system a machine has the directory that the user names for volumes.
func (s *Setup) examineVolumeDir(ctx context.Context, f *facts) error {
	dir := s.options.VolumeDir
	if dir == "" {
		return nil
	}
	kind, err := s.links[f].Run(ctx, "file-system.sh", dir)
	if err != nil {
		return fmt.Errorf("inspect %s: %w", dir, err)
	}
	f.volumeDirSystem = strings.TrimSpace(kind)
	return nil
}

// checkVolumeDir refuses a new directory for volumes that is not on btrfs, or that would hide a machine's volumes.
func checkVolumeDir(m *Machine) (problems Problems) {
	f := m.facts
	switch {
	case m.volumeDir == f.volumeDir:
	case f.Store != "":
		problems.addf(f.label(), "it keeps volumes in %s already, which cannot move: leave out -volume-dir", f.Store)
	case f.volumeDirSystem == "":
		problems.addf(f.label(), "the directory %s does not exist: create it on btrfs, or leave out -volume-dir",
			m.volumeDir)
	case f.volumeDirSystem != "btrfs":
		problems.addf(f.label(), "%s is on %s: mount btrfs there, or leave out -volume-dir",
			m.volumeDir, f.volumeDirSystem)
	}
	return problems
}

package setup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"waypoint/internal/amount"
	"waypoint/machine/admin/scripts"
	"waypoint/protocol"
)

// restoreDir holds the archive and the keyring until the first server of a restored cluster has started.
const restoreDir = "/var/lib/waypoint-restore"

// Restore is the state from which a new cluster begins, and what its sites need of the machines.
type Restore struct {
	// Archive is a snapshot archive that knows no machines, and Keyring is its root keyring.
	Archive, Keyring io.Reader
	// Release is that of this program, which has read the archive.
	Release string
	// CAs are the fingerprints of the cluster's certificate authorities.
	CAs []string
	// SitesByArch has the sites that need a CPU architecture, by its name in Go.
	SitesByArch map[string][]string
	Data        []Data
}

// Data is something that takes room on some of the machines.
type Data struct {
	Name   string
	Bytes  uint64
	Copies int // It counts as at least 1, and as at most the number of machines.
}

// Conn returns an admin's connection to the cluster of the machines. It is nil while there is no cluster.
func (s *Setup) Conn() grpc.ClientConnInterface {
	if s.session == nil {
		return nil
	}
	return s.session.conn
}

// Dial connects to a TCP address from the first machine. The connection ends with ctx.
func (s *Setup) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return s.links[s.survey.machines[0]].conn.Tunnel(ctx, addr)
}

// PlanRestore makes Apply create the cluster from a saved state. It returns why the machines do not suit that state.
func (s *Setup) PlanRestore(ctx context.Context, r *Restore) (problems Problems) {
	s.restore, s.Plan.CAs = r, r.CAs
	free := map[*facts]uint64{}
	for _, m := range s.Plan.Machines {
		if err := s.survey.checkCPU(m.facts, slices.Collect(maps.Keys(r.SitesByArch))...); err != nil {
			problems.addf(m.facts.label(), "%v", err)
		}
		free[m.facts] = m.facts.platform.freeForData
		if m.volumeDir == "" {
			continue
		}
		output, err := s.host(m).Run(ctx, "free-space.sh", m.volumeDir)
		if err != nil {
			problems.addf(m.facts.label(), "inspect %s: %v", m.volumeDir, err)
		}
		free[m.facts] += parseValues(output).kibibytes("free")
	}
	return slices.Concat(problems, checkPrograms(s.survey.machines, r), checkRoom(s.survey.machines, free, r.Data))
}

// checkPrograms refuses machines that cannot load the archive, or cannot run the saved images.
func checkPrograms(machines []*facts, r *Restore) (problems Problems) {
	for _, f := range machines {
		if protocol.CompareReleases(f.newRelease, r.Release) != 0 {
			problems.addf(f.label(), "it would get release %s, but this program is of release %s: "+
				"restore with the same release on both", f.newRelease, r.Release)
		}
	}
	for _, arch := range slices.Sorted(maps.Keys(r.SitesByArch)) {
		if !slices.ContainsFunc(machines, func(f *facts) bool { return f.Arch == arch }) {
			problems.addf("", "the saved images of %s need an %s CPU, but the machines have %s: use other machines",
				strings.Join(r.SitesByArch[arch], ", "), arch, machines[0].Arch)
		}
	}
	return problems
}

// checkRoom places the largest data first, each on the machines with the most room left, and names the machines
// whose free bytes do not suffice.
func checkRoom(machines []*facts, free map[*facts]uint64, data []Data) (problems Problems) {
	data = slices.Clone(data)
	slices.SortStableFunc(data, func(a, b Data) int { return cmp.Compare(b.Bytes, a.Bytes) })
	used, largest := map[*facts]uint64{}, map[*facts]Data{}
	left := func(f *facts) int64 { return int64(free[f]) - int64(used[f]) }
	byRoom := slices.Clone(machines)
	for _, d := range data {
		slices.SortStableFunc(byRoom, func(a, b *facts) int { return cmp.Compare(left(b), left(a)) })
		for _, f := range byRoom[:min(max(d.Copies, 1), len(machines))] {
			used[f] += d.Bytes
			largest[f] = cmp.Or(largest[f], d)
		}
	}
	for _, f := range machines {
		if used[f] > 0 && left(f) < roomForData {
			problems.addf(f.label(), "its disk is too small: %s are free, and the restore needs %s, of which %s are "+
				"for %s: use a larger disk, or leave sites out with -skip",
				amount.Bytes(free[f]), amount.Bytes(used[f]+roomForData), amount.Bytes(largest[f].Bytes), largest[f].Name)
		}
	}
	return problems
}

// restoreSteps are the steps of Apply that only a restore has.
type restoreSteps struct{ setup *Setup }

// startServer starts the first server from the saved state. The server checks that both files are complete.
func (r restoreSteps) startServer(ctx context.Context, m *Machine) error {
	s := r.setup
	s.options.Progress(m.Name, "restoring the cluster's state")
	const archive, keyring = restoreDir + "/state.snapshot", restoreDir + "/root.keyring"
	for path, content := range map[string]io.Reader{archive: s.restore.Archive, keyring: s.restore.Keyring} {
		if _, err := s.host(m).Shell.Pipe(ctx, content, scripts.Text("receive-secret.sh"), path); err != nil {
			return fmt.Errorf("write %s: %w", path, err)
		}
	}
	return s.startFirst(ctx, m, "WAYPOINT_RESTORE="+archive+"\nWAYPOINT_KEYRING="+keyring+"\n")
}

// tidy removes the first server's copies of the archive and the keyring, and makes this computer forget
// the lost machines.
func (r restoreSteps) tidy(ctx context.Context) error {
	s := r.setup
	if !s.options.Restores || !s.Plan.fresh {
		return nil
	}
	lost, err := s.options.Local.Machines(s.Plan.ClusterID)
	if err != nil {
		return err
	}
	for _, m := range lost {
		if err := s.options.Local.Forget(s.Plan.ClusterID, m.Name); err != nil {
			return err
		}
	}
	return onEach(s.Plan.Machines, func(m *Machine) error {
		return s.run(ctx, m.facts, "remove "+restoreDir, "remove-stage.sh", restoreDir)
	})
}

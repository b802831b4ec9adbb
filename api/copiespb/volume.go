package copiespb

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Dir is the directory in which a machine shows the volumes that it writes to. It is empty after a boot.
const Dir = "/run/waypoint-volumes"

// EarlierRounds is how many rounds a copy keeps before its newest one. A takeover makes snapshots of them.
const EarlierRounds = 3

// Path returns where containers find the files of the volume with an ID. The path exists only on the writer.
func Path(id string) string { return Dir + "/" + id }

// SnapshotPath returns where the writer shows a snapshot of a volume, read-only.
func SnapshotPath(id, snapshotID string) string { return Path(id) + "." + snapshotID }

// FillID takes the place of a snapshot's ID in the path at which a job fills a new volume.
const FillID = "fill"

// MaxSubpaths is how many subpaths a volume can have.
const MaxSubpaths = 128

// boundPrefix begins the ID of a bound subpath.
const boundPrefix = "bound-"

// IsBoundSubpath reports whether containers get a subpath as a bind, so that it can also be a regular file. Such a
// subpath begins with a slash. Machines before release 0.5, which would not find these containers, cannot open it.
func IsBoundSubpath(subpath string) bool { return strings.HasPrefix(subpath, "/") }

// IsBindOf reports whether the source of a bind is a subpath of the volume with this ID.
func IsBindOf(id, source string) bool { return strings.HasPrefix(source, Path(id)+"."+boundPrefix) }

// SubpathID names a file or a directory in a volume, as an ID names a snapshot.
func SubpathID(subpath string) string {
	if IsBoundSubpath(subpath) {
		return boundPrefix + SubpathID("."+subpath)
	}
	sum := sha256.Sum256([]byte(subpath))
	return fmt.Sprintf("dir-%x", sum[:16])
}

// PathOfSubpath returns where the writer shows one of a volume's subpaths.
func PathOfSubpath(id, subpath string) string { return Path(id) + "." + SubpathID(subpath) }

// Source returns the name of the Docker volume through which containers mount the volume, such as "shop_uploads.ID".
func (v *Volume) Source() string {
	allowed := func(r rune) rune {
		isLetter := ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z')
		if isLetter || ('0' <= r && r <= '9') || strings.ContainsRune("_.-", r) {
			return r
		}
		return '-'
	}
	return strings.Map(allowed, v.GetProject()+"_"+v.GetName()) + "." + v.GetId()
}

// Holder returns the holder on a machine, or nil.
func (v *Volume) Holder(machine string) *Holder {
	at := slices.IndexFunc(v.GetHolders(), func(h *Holder) bool { return h.GetMachine() == machine })
	if at < 0 {
		return nil
	}
	return v.GetHolders()[at]
}

// Hangs reports whether a machine has said that its store hangs.
func (v *Volume) Hangs(machine string) bool { return v.Holder(machine).GetHolding().GetHung() }

// Compare orders rounds from old to new. A nil round is older than all others.
func (r *Round) Compare(other *Round) int {
	return cmp.Or(
		cmp.Compare(r.GetGeneration(), other.GetGeneration()), cmp.Compare(r.GetSequence(), other.GetSequence()))
}

// Time returns when the round was taken, by its writer's clock.
func (r *Round) Time() time.Time { return time.UnixMicro(int64(r.GetSequence())) }

// Disposable returns the options for a fork or a preview, where a volume has no copy that answers could wait for.
func (o *Options) Disposable() *Options {
	return &Options{Copies: 1, Asynchronous: true, Shared: o.GetShared(), SizeBytes: o.GetSizeBytes()}
}

// Acknowledgments returns how many of the confirmers have each confirmed write, if there are any.
func (v *Volume) Acknowledgments() int { return max(int(v.GetAcks()), 1) }

// SurvivesWithout reports whether the confirmers that are not missing have all confirmed writes between them. The writer
// can confirm no further write once these have refused it.
func (v *Volume) SurvivesWithout(isMissing func(machine string) bool) bool {
	missing := 0
	for _, name := range v.GetConfirmers() {
		if isMissing(name) {
			missing++
		}
	}
	return len(v.GetConfirmers()) > 0 && missing < v.Acknowledgments()
}

// IsSurplus reports whether a holder has no current copy, and the volume has all the copies that it needs without it.
func (v *Volume) IsSurplus(machine string) bool {
	isCurrent := machine == v.GetWriter() || slices.Contains(v.GetConfirmers(), machine)
	return !isCurrent && len(v.GetConfirmers())+1 >= max(int(v.GetOptions().GetCopies()), 2)
}

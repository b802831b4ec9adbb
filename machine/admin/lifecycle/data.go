package lifecycle

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/databasepb"
	"waypoint/api/volumepb"
	"waypoint/internal/amount"
)

// Summary is what users read of a plan.
type Summary struct {
	Steps  []string `json:"steps"`
	Losses []Loss   `json:"losses"`
	Notes  []string `json:"notes"`
}

func newSummary() Summary { return Summary{Steps: []string{}, Losses: []Loss{}, Notes: []string{}} }

func (s *Summary) step(format string, args ...any) {
	s.Steps = append(s.Steps, fmt.Sprintf(format, args...))
}

func (s *Summary) note(format string, args ...any) {
	s.Notes = append(s.Notes, fmt.Sprintf(format, args...))
}

// Loss is data that the cluster will no longer have.
type Loss struct {
	Text string `json:"text"`
	// Avoid says how to keep the data. It is set only while the data's machine still runs.
	Avoid string `json:"avoid,omitempty"`
	// Todo is set if something stays down until the user acts.
	Todo *Todo `json:"todo,omitempty"`

	dataID string // of the volume or the database that a recovery brings back if the user accepts this loss
}

// Todo is what a user must do to make something serve again.
type Todo struct {
	Text     string   `json:"text"`
	Commands []string `json:"commands"`
}

// Move brings a volume to another machine through its backups.
type Move struct {
	Volume *volumepb.Volume
	To     string
	// Beside is the ID of a volume with copies of the same app, or "". Its new writer takes the place of To.
	Beside string
	// BackupAt is the time of the backup to restore. If it is nil, the volume's machine makes a new backup first.
	BackupAt *timestamppb.Timestamp
	// JournalUntil is set if the journal may have later files than that backup.
	JournalUntil *timestamppb.Timestamp
}

// departure describes machines that leave the cluster, for the decisions about their data.
type departure struct {
	cluster *Cluster
	hosts   []string
	alive   bool // The machines still run, so their volumes can be backed up once more.
	// removed means that an earlier run has removed the machines. If a new machine has one of their names by now,
	// only what is known to be missing counts as theirs.
	removed bool
	// recovers means that the command itself brings back what is down.
	recovers bool
	// hasSuccessor means that a new machine joins. Stale means that the cluster's state may lack its last changes.
	hasSuccessor, stale bool
	to                  string // This machine gets the volumes. It is empty if no machine can take them.
	now                 time.Time
}

// planVolumes adds the steps and the losses of the machines' volumes to a summary.
func (d departure) planVolumes(s *Summary) []Move {
	var moves []Move
	for _, record := range d.cluster.Volumes {
		hasCopy := d.planCopies(s, record)
		if hasCopy {
			continue
		}
		v := record.GetVolume()
		isOnSuccessor := d.removed && !v.Missing() && d.cluster.Machine(v.Agent()) != nil
		if !slices.Contains(d.hosts, v.Agent()) || isOnSuccessor {
			continue
		}
		name := "volume " + path(VolumeRef(record))
		hasFiles := d.alive && !v.Missing()
		backupAt := d.newestBackup(record.GetBackups())
		move := Move{Volume: record, To: d.to, Beside: d.cluster.copiesBeside(record)}
		target := d.to
		if move.Beside != "" {
			target = "the new primary machine of its app's other volumes"
		}
		switch {
		case d.to != "" && hasFiles && record.GetBackups().On():
			moves = append(moves, move)
			s.step("Move %s to %s through a new backup. Its apps are down from the drain until it is there.",
				name, target)
		case d.to != "" && !hasFiles && backupAt != nil:
			move.BackupAt = backupAt
			moves = append(moves, d.planRestore(s, move, target))
		default:
			s.Losses = append(s.Losses, lostVolume(record, hasFiles))
		}
	}
	return moves
}

// planRestore adds the step and the loss of a volume whose files are gone, and returns the complete move.
func (d departure) planRestore(s *Summary, move Move, target string) Move {
	ref := VolumeRef(move.Volume)
	name := "volume " + path(ref)
	source := "its backup of " + d.describeTime(move.BackupAt)
	loss := Loss{Text: fmt.Sprintf("what was written to %s after its backup", name)}
	if move.Volume.GetJournalSince() != nil {
		move.JournalUntil = timestamppb.New(d.now)
		source = source + ", and from all that the journal has after that"
		loss.Text = fmt.Sprintf("the writes to %s that have not reached the bucket", name)
	}
	if move.Volume.GetVolume().GetHasCopies() && !d.recovers { // It comes back with a new ID, which no deployment mounts.
		loss.Todo = &Todo{
			Text:     fmt.Sprintf("The apps with %s stay down until you deploy them again, in the project's directory:", name),
			Commands: []string{"waypoint up -remote -force -workspace=" + ref.GetWorkspace()},
		}
	}
	s.step("Restore %s on %s from %s.", name, target, source)
	s.Losses = append(s.Losses, loss)
	return move
}

// newestBackup returns the time of the newest backup that the remaining machines can read, or nil.
func (d departure) newestBackup(backups *volumepb.Backups) *timestamppb.Timestamp {
	if backups.URL() != "" {
		return backups.GetStatus().GetBackedUpAt()
	}
	for _, keeper := range backups.GetKeepers() { // The newest backup comes first.
		host := keeper.GetHost()
		if !slices.Contains(d.hosts, host) && d.cluster.Runner(host) != nil {
			return keeper.GetBackedUpAt()
		}
	}
	return nil
}

func (d departure) describeTime(t *timestamppb.Timestamp) string {
	age := max(d.now.Sub(t.AsTime()), time.Second)
	return fmt.Sprintf("%s UTC, which is %s old", t.AsTime().UTC().Format(time.DateTime), amount.Span(age))
}

func lostVolume(record *volumepb.Volume, hasFiles bool) Loss {
	ref := VolumeRef(record)
	loss := Loss{
		Text: fmt.Sprintf("all files of volume %s, which has no backup that the other machines can restore", path(ref)),
		Todo: &Todo{
			Text: fmt.Sprintf("The apps with volume %s stay down. To start them with an empty volume, "+
				"run this in the project's directory:", path(ref)),
			Commands: []string{"waypoint up -remote -volumes-here -workspace=" + ref.GetWorkspace()},
		},
	}
	if hasFiles {
		loss.Avoid = fmt.Sprintf(`add backup { volume = %q } to its app, and run "waypoint up"`, ref.GetApp())
	}
	return loss
}

// planDatabases returns the databases that lose a member and keep another one. It adds those that keep none to the
// losses of a summary.
func (d departure) planDatabases(s *Summary) (repairs []*databasepb.Status) {
	for _, status := range d.cluster.Databases {
		staying := d.staying(status)
		affected := len(staying) < len(status.GetMembers())
		switch {
		case !affected || status.GetDatabase().GetState() == databasepb.State_STATE_DESTROYING:
		case d.movesWhole(status), d.recovers && len(staying) == 0 && status.GetDatabase().IsFormer():
		case len(staying) == 0:
			s.Losses = append(s.Losses, d.lostDatabase(status))
		default:
			repairs = append(repairs, status)
		}
	}
	return repairs
}

// movesWhole reports whether the only member of a database moves to the successor of its machine. After an
// interruption, the database may have a second member there.
func (d departure) movesWhole(status *databasepb.Status) bool {
	db := status.GetDatabase()
	canReplicate := db.GetSpec().GetPlacement().GetSwarm() != "" && !db.GetSpec().GetDisposable()
	if !d.alive || !d.hasSuccessor || !canReplicate || db.GetState() != databasepb.State_STATE_READY {
		return false
	}
	staying := d.staying(status)
	isElsewhere := func(m *databasepb.MemberStatus) bool { return m.GetMember().GetHost() != d.to }
	hasPrimary := status.With(databasepb.Role_ROLE_PRIMARY) != nil
	hasSource := hasPrimary || len(staying) > 0
	return hasSource && len(staying) < len(status.GetMembers()) && !slices.ContainsFunc(staying, isElsewhere)
}

// planWholeDatabases returns the databases for which movesWhole is true, and adds their steps to a summary.
func (d departure) planWholeDatabases(s *Summary) (moving []*databasepb.Database) {
	for _, status := range d.cluster.Databases {
		if d.movesWhole(status) {
			moving = append(moving, status.GetDatabase())
			s.step("Copy database %s to %s, and switch over. Its writes pause for some seconds, and nothing is lost.",
				path(status.GetDatabase().GetApp()), d.to)
		}
	}
	return moving
}

// staying returns the members of a database that do not leave.
func (d departure) staying(status *databasepb.Status) []*databasepb.MemberStatus {
	return slices.DeleteFunc(slices.Clone(status.GetMembers()), func(m *databasepb.MemberStatus) bool {
		isSuccessor := d.removed && m.GetRole() != databasepb.Role_ROLE_UNSPECIFIED
		return slices.Contains(d.hosts, m.GetMember().GetHost()) && !isSuccessor
	})
}

func (d departure) lostDatabase(status *databasepb.Status) Loss {
	db := status.GetDatabase()
	name := "database " + path(db.GetApp())
	loss := Loss{
		Text: fmt.Sprintf("all data of %s, which keeps no member and has no backup in a bucket", name),
		Todo: &Todo{
			Text: fmt.Sprintf(`The %s is down. For an empty one, destroy it and run "waypoint up":`, name),
			Commands: []string{
				fmt.Sprintf("waypoint database destroy %s -force -remote %s", db.Name(), scopeFlags(db.GetApp())),
			},
		},
	}
	if db.GetSpec().Location() != "" && db.GetBackups().GetStatus().GetBackedUpAt() != nil {
		loss.Text = fmt.Sprintf("the writes to %s that its backups in %s lack", name, db.GetSpec().Location())
		loss.Todo = RestoreDatabase(db, fmt.Sprintf("The %s has no member left.", name))
		if d.recovers {
			loss.Todo = nil
			loss.dataID = db.GetId()
		}
	}
	if d.alive {
		loss.Avoid = `remove "members = 1" from its block, and run "waypoint up" while three machines are up`
	}
	if d.alive && d.hasSuccessor {
		loss.Avoid = `make it serve in the swarm, so that it can move: see "waypoint database status"`
	}
	if db.GetSpec().GetDisposable() {
		loss.Avoid = fmt.Sprintf(`it is in a fork or a preview, which "waypoint workspace destroy %s -project=%s" removes`,
			db.GetApp().GetWorkspace(), db.GetApp().GetProject())
	}
	return loss
}

// RestoreDatabase returns the commands that put a database's backups in its place. The sentence in why comes first.
func RestoreDatabase(db *databasepb.Database, why string) *Todo {
	const maxStem = 20 // The name of the copy must not be too long for a database.
	name := db.Name()
	restored := name[:min(len(name), maxStem)] + "-restored"
	scope := scopeFlags(db.GetApp())
	return &Todo{
		Text: why + " To restore its backups and put them in its place, run:",
		Commands: []string{
			fmt.Sprintf("waypoint restore -newest -as=%s -remote %s %s", restored, scope, name),
			fmt.Sprintf("waypoint database replace %s -with=%s -remote %s", name, restored, scope),
		},
	}
}

// AfterFailedRepair says what users can do about a database that still has no primary after its repair has failed.
func AfterFailedRepair(db *databasepb.Database) []*Todo {
	name := "database " + path(db.GetApp())
	return []*Todo{{
		Text: fmt.Sprintf("The %s has no primary. To go on with the data of its remaining member, "+
			"which may lack the newest writes, run:", name),
		Commands: []string{fmt.Sprintf("waypoint database repair %s -force %s", db.Name(), scopeFlags(db.GetApp()))},
	}, RestoreDatabase(db, "Its backups are the other choice.")}
}

// VolumeRef returns the project, the name and the workspace of a volume.
func VolumeRef(record *volumepb.Volume) *apppb.Ref {
	v := record.GetVolume()
	return &apppb.Ref{Project: record.GetProject(), App: v.GetName(), Workspace: v.GetWorkspace()}
}

// path returns "shop/db", and the workspace if that is not the default one.
func path(ref *apppb.Ref) string {
	text := ref.GetProject() + "/" + ref.GetApp()
	if ref.GetWorkspace() != "default" {
		text += " in " + ref.GetWorkspace()
	}
	return text
}

// scopeFlags returns the flags with which a command acts on a workspace, in whichever directory it runs.
func scopeFlags(ref *apppb.Ref) string {
	return fmt.Sprintf("-project=%s -workspace=%s", ref.GetProject(), ref.GetWorkspace())
}

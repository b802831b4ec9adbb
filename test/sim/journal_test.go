package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/journalpb"
	"waypoint/fsm/state"
	"waypoint/internal/backup"
	"waypoint/internal/bucket/journal"
)

// This file follows agent/leader/journal and rpc/journal. The bucket loses no entry here, so all are of one chain.

// point is an entry of a site's journal, with all data of its time.
type point struct {
	*journalpb.Entry
	workspace string
	at        time.Time
	data      dataset
}

// keepJournals makes each backup a base and adds a point after each change. Now and then it lets an old base expire.
func (t leaderTask) keepJournals() {
	for {
		seen := t.version
		for _, s := range t.sites {
			if ref := (state.WorkspaceRef{Project: project, Workspace: s.workspace}); state.HasJournal(t.tx, ref) {
				addPoint(s, ref)
				t.setBases(s)
			}
		}
		t.sleep(t.upTo(backup.DefaultJournalEvery))
		t.waitUntil(patience, func() bool { return t.version != seen })
	}
}

func (t leaderTask) setBases(s *site) {
	saved := t.tx.OwnCheckpoints(project, s.workspace)
	for i, c := range saved {
		command := &commandpb.JournalBase{CheckpointId: c.GetId()}
		isNewest := i == len(saved)-1
		switch {
		case isNewest && c.GetJournal() == nil && c.GetOriginal() == nil && c.GetFolder() == t.tx.Bucket().GetFolder():
			command.Base = &journalpb.Base{Folder: c.GetFolder(), Segment: c.GetId()}
		case isNewest || c.GetJournal() == nil || !t.chance(0.05):
			continue
		}
		_, _ = t.Apply(t.ctx, &commandpb.Command{Kind: &commandpb.Command_JournalBase{JournalBase: command}}) // A restore may refuse it.
	}
}

// addPoint notes the present data of a site, unless the journal waits. That data must be fit to serve.
func addPoint(s *site, ref state.WorkspaceRef) {
	w := s.w
	if state.JournalPause(w.tx, ref) != "" {
		return
	}
	p := point{Entry: &journalpb.Entry{}, workspace: s.workspace, at: time.Now(), data: dataset{}}
	p.Deployments = w.tx.DraftCheckpoint(project, s.workspace).Deployments()
	for _, v := range state.JournaledVolumes(w.tx, ref) {
		r := writerOf(w, v)
		if r == nil || !w.tx.IsInUse(v) {
			return
		}
		p.Volumes = append(p.Volumes, &journalpb.Volume{Id: v.GetId(), Name: v.GetName()})
		p.data[v.GetName()] = r.files
	}
	for _, db := range state.JournaledDatabases(w.tx, ref) {
		p.Databases = append(p.Databases, &journalpb.Position{DatabaseId: db.GetId(), Location: db.GetSpec().Location(), Lsn: "0/2"})
		p.data[db.Name()] = w.storage.databases[db.GetId()]
	}
	if why := s.halfness(); why != "" || s.isHeld {
		w.violate("the journal gets data that must not serve: %s", why)
	}
	w.tracef("the journal of %s gets %v", s.workspace, p.data)
	w.storage.points = append(w.storage.points, p)
}

// searchJournal returns the last point up to a time that fits the base before it.
func (w *world) searchJournal(_ context.Context, tx *state.Tx, ref state.WorkspaceRef, volume string, until time.Time) (*journalpb.Found, error) {
	var base *checkpointpb.Checkpoint
	for _, c := range tx.OwnCheckpoints(ref.Project, ref.Workspace) {
		if c.GetJournal() != nil && c.IsWhole() && !c.GetTakenAt().AsTime().After(until) {
			base = c
		}
	}
	for i, p := range slices.Backward(w.storage.points) {
		if base == nil || p.workspace != ref.Workspace || p.at.After(until) || !p.at.After(base.GetTakenAt().AsTime()) {
			continue
		}
		if journal.Misfit(p.Entry, base, base) != "" || (volume != "" && base.Volume(volume) == nil) {
			continue
		}
		found := &journalpb.Point{BaseId: base.GetId(), Entry: fmt.Sprint(i), TakenAt: timestamppb.New(p.at), Databases: p.GetDatabases()}
		found.ChangedVolumes = slices.Sorted(maps.Keys(p.data))
		return &journalpb.Found{Point: found, CheckpointId: base.GetId()}, nil
	}
	return &journalpb.Found{}, nil
}

// dataAtPoint returns what a restore gets from a saved checkpoint and a point, which may be nil.
func dataAtPoint(a *attempt, c *checkpointpb.Checkpoint, wanted *journalpb.Point) dataset {
	data := dataOfBackup(a.world, c)
	if wanted == nil {
		return data
	}
	if a.tx.Checkpoint(wanted.GetBaseId()).GetJournal() == nil {
		a.violate("%s needs the journal of backup %s, which has expired", a.name, wanted.GetBaseId())
	}
	var index int
	_, err := fmt.Sscan(wanted.GetEntry(), &index)
	check(err)
	for part, writes := range a.storage.points[index].data {
		if _, isRestored := data[part]; isRestored {
			data[part] = writes
		}
	}
	a.reach("a restore to a point of the journal")
	return data
}

package sim

import (
	"maps"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	follower "waypoint/agent/leader/journal"
	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/journalpb"
	"waypoint/fsm/state"
	"waypoint/internal/backup"
	"waypoint/internal/bucket/journal"
)

// This file follows agent/leader/journal. The bucket loses no entry here, so all are of one chain.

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
				t.addPoint(s, ref)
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
func (t leaderTask) addPoint(s *site, ref state.WorkspaceRef) {
	w := s.w
	if state.JournalPause(w.tx, ref) != "" {
		return
	}
	deployments := func() map[string]string { return w.tx.DraftCheckpoint(project, s.workspace).Deployments() }
	e := &journalpb.Entry{Deployments: deployments()}
	e.OutlineId = follower.ProvideOutline(t.ctx, t, w.tx, ref)
	if state.JournalPause(w.tx, ref) != "" || !maps.Equal(deployments(), e.GetDeployments()) {
		return
	}
	p := point{Entry: e, workspace: s.workspace, at: time.Now(), data: dataset{}}
	for _, v := range state.JournaledVolumes(w.tx, ref) {
		r := writerOf(w, v)
		if r == nil || !w.tx.IsInUse(v) {
			return
		}
		change := &journalpb.Volume{Id: v.GetId(), Name: v.GetName(), Round: &copiespb.Round{Sequence: 1}}
		if newestBackup(s).Volume(v.GetName()).GetId() == v.GetId() { // Otherwise it joins the chain.
			change.Parent = &copiespb.Round{}
		}
		p.Volumes = append(p.Volumes, change)
		p.data[v.GetName()] = r.files
	}
	for _, db := range state.JournaledDatabases(w.tx, ref) {
		p.Databases = append(p.Databases, &journalpb.Position{
			DatabaseId: db.GetId(), Location: db.GetSpec().Location(), Lsn: "0/2", ReadAt: timestamppb.New(p.at),
		})
		p.data[db.Name()] = w.storage.databases[db.GetId()]
	}
	if why := s.halfness(); why != "" || s.isHeld {
		w.violate("the journal gets data that must not serve: %s", why)
	}
	w.tracef("the journal of %s gets %v", s.workspace, p.data)
	w.storage.points = append(w.storage.points, p)
	checkAge(s, p)
}

// followJournal returns the entries from a base up to a time. The sequence number of a point is its index plus one.
func (w *world) followJournal(base *checkpointpb.Checkpoint, until time.Time) journal.Chain {
	segment := journal.Segment{BaseID: base.GetId()}
	chain := journal.Chain{Entries: []journal.Entry{{Name: journal.Name{Segment: segment}}}}
	for i, p := range w.storage.points {
		if p.workspace == base.GetWorkspace() && p.at.After(base.GetTakenAt().AsTime()) && !p.at.After(until) {
			name := journal.Name{Segment: segment, Sequence: uint64(i + 1), Millis: p.at.UnixMilli()}
			chain.Entries = append(chain.Entries, journal.Entry{Name: name, Entry: p.Entry})
		}
	}
	return chain
}

// pointOf returns the point that a search has found.
func (s *storage) pointOf(found *journalpb.Point) point {
	name, _ := journal.ParseName(found.GetEntry()) // followJournal has made the name.
	return s.points[name.Sequence-1]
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
	for part, writes := range a.storage.pointOf(wanted).data {
		if _, isRestored := data[part]; isRestored {
			data[part] = writes
		}
	}
	if ran := a.storage.pointOf(wanted).GetDeployments(); len(c.GetApps()) > 0 && !maps.Equal(c.Deployments(), ran) {
		a.violate("%s starts %v on the data of %v", a.name, c.Deployments(), ran)
	}
	if c.GetOutline() {
		a.reach("a restore to a version that no backup has")
	}
	a.reach("a restore to a point of the journal")
	return data
}

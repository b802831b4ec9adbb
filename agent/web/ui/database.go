package ui

import (
	"cmp"
	"strconv"

	"waypoint/api/databasepb"
	"waypoint/database/engines"
	"waypoint/database/primary"
	"waypoint/errs"
	"waypoint/internal/amount"
)

// relatedDatabase is a database that could take another one's place.
type relatedDatabase struct {
	pageLink
	Relation string
	Replace  pageLink
}

// findDatabase returns the database in the page's address, and all databases of its workspace.
func findDatabase(v *view) (*databasepb.Status, []*databasepb.Status, error) {
	all, err := listDatabases(v, v.WorkspaceRef())
	if err != nil {
		return nil, nil, err
	}
	found := databaseNamed(all, v.PathValue("name"))
	if found == nil {
		return nil, nil, errs.New(errs.NotFound, "there is no database %s", appName(v.storageRef()))
	}
	return found, all, nil
}

// databaseNamed returns the database with a name, or nil.
func databaseNamed(all []*databasepb.Status, name string) *databasepb.Status {
	for _, s := range all {
		if s.GetDatabase().Name() == name {
			return s
		}
	}
	return nil
}

func loadDatabase(v *view) (any, error) {
	s, all, err := findDatabase(v)
	if err != nil {
		return nil, err
	}
	db := s.GetDatabase()
	spec := db.GetSpec()
	_, noPrimary := primary.Of(s)
	p := &storagePage{
		Kind:       "database",
		Ref:        db.GetApp(),
		State:      databaseState(s),
		Summary:    spec.GetBaseImage(),
		CanBackUp:  noPrimary == nil,
		CanMeasure: noPrimary == nil,
		Backups:    db.GetBackups().GetStatus(),
		Every:      amount.Span(spec.GetBackupEvery().AsDuration()),
		Kept:       "kept for " + amount.Span(spec.GetBackupKeep().AsDuration()),
		Location:   "The backups are " + spec.Whereabouts() + ".",
		Related:    relatedDatabases(db, all),
	}
	if size, err := strconv.ParseUint(v.URL.Query().Get("bytes"), 10, 64); err == nil {
		p.Size = amount.Bytes(size)
		p.SizeNote = "on the primary's disk, when measured"
	}
	if s.GetBackupAlarm() != "" {
		p.Problems = append(p.Problems, warning(capital(s.GetBackupAlarm())))
	}
	if noPrimary == nil {
		p.Actions = append(p.Actions, pageLink{"Console", consolePath(p.Ref)})
	}
	if spec.GetDisposable() {
		p.CanBackUp = false
		p.Every = ""
		p.Location = "A fork or a preview has no backups."
	} else {
		p.Actions = append(p.Actions, pageLink{"Restore to …", chooseRestorePath(p.Ref, db.Name())})
	}
	if _, err := primary.Switchover(s); err == nil {
		p.Actions = append(p.Actions, pageLink{"Switch over", p.Path("switchover")})
	}
	if engines.TraitsOf(db).Asynchronous {
		p.Notes = "The last writes before a failure can be lost."
	}
	for _, m := range s.GetMembers() {
		p.Places = append(p.Places, memberPlace(m))
	}
	if err := p.addMachines(v); err != nil {
		return nil, err
	}
	p.addDatabaseEvents(db)
	p.finishTimeline()
	return p, nil
}

func memberPlace(m *databasepb.MemberStatus) storagePlace {
	place := storagePlace{
		Machine: m.GetMember().GetHost(),
		Role:    m.GetRole().Text(),
		Detail:  m.GetMember().GetName(),
		Writes:  m.GetRole() == databasepb.Role_ROLE_PRIMARY,
	}
	word := capital(cmp.Or(m.GetState(), "unknown"))
	switch {
	case m.GetRole() != databasepb.Role_ROLE_UNSPECIFIED:
		place.State = usual(word)
	case m.GetBusy():
		place.State = busy(word)
	default:
		place.State = failure(word)
	}
	if m.GetLagBytes() > 0 {
		place.Detail += ", " + amount.Bytes(m.GetLagBytes()) + " behind"
	}
	return place
}

// addDatabaseEvents adds what the cluster knows of a database's backups. Only their store lists the older ones.
func (p *storagePage) addDatabaseEvents(db *databasepb.Database) {
	backups := db.GetBackups()
	if backups.GetRequested() > backups.GetAnswered() {
		p.Timeline = append(p.Timeline, backupEvent{State: busy("Backing up")})
	}
	newest := backupEvent{At: p.Backups.GetBackedUpAt(), State: usual("Backup"), Newest: true}
	if engines.TraitsOf(db).Snapshots {
		newest.Restore = restoreToPath(p.Ref, db.Name(), newest.At)
	} else {
		newest.Detail = "Changes are archived too, so you can restore to any point in time."
		if backups.GetFullAt().AsTime().Before(newest.At.AsTime()) {
			p.addPast(backupEvent{At: backups.GetFullAt(), State: usual("Full backup")})
		}
	}
	p.addPast(newest)
	created := backupEvent{At: db.GetCreatedAt(), State: usual("Created")}
	if origin := db.GetSpec().GetOrigin(); origin != nil {
		created.State = usual("Restored from " + origin.GetName())
		if origin.GetAt() != nil {
			created.Detail = "With its data until " + inUTC(origin.GetAt())
		}
	}
	p.addPast(created)
}

// relatedDatabases returns the databases that a restore or a replacement has linked to this one.
func relatedDatabases(db *databasepb.Database, all []*databasepb.Status) (related []relatedDatabase) {
	for _, s := range all {
		other := s.GetDatabase()
		row := relatedDatabase{pageLink: pageLink{other.Name(), partPath("database", other.GetApp())}}
		switch {
		case isRestoredFrom(other, db):
			row.Relation, row.Replace = "A restored copy of this database", replaceLink(db, other)
		case isRestoredFrom(db, other):
			row.Relation, row.Replace = "The database that this one is a copy of", replaceLink(other, db)
		case other.GetRename().GetPreviousName() == db.Name() && db.GetRename().GetPartnerId() == other.GetId():
			row.Relation, row.Replace = "The database that had this name before", replaceLink(db, other)
		default:
			continue
		}
		related = append(related, row)
	}
	return related
}

// isRestoredFrom reports whether a database is a copy of another one, and has not replaced any.
func isRestoredFrom(restored, origin *databasepb.Database) bool {
	return restored.GetRename() == nil && restored.GetSpec().GetOrigin().GetName() == origin.Name()
}

func replaceLink(db, with *databasepb.Database) pageLink {
	path := withQuery(partPath("database", db.GetApp(), "replace"), "with", with.Name())
	return pageLink{"Replace " + db.Name() + " with " + with.Name(), path}
}

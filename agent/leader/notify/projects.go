package notify

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/databasepb"
	"waypoint/api/notifypb"
	"waypoint/api/projectpb"
	"waypoint/database/members"
)

// checkProjects looks at repositories, backups, databases and schedules.
func (s *scan) checkProjects() {
	for _, project := range s.tx.Projects() {
		s.checkRepository(project)
		for _, b := range project.GetBackups() {
			if volume := b.GetSchedule().GetVolume(); b.On() {
				problem := s.tx.BackupProblem(project.Volume(b.GetApp().GetWorkspace(), volume), b, s.now)
				s.checkBackups(b.GetApp(), "volume", volume, problem, b.GetStatus().GetBackedUpAt())
			}
		}
	}
	for _, db := range s.tx.Databases(nil) {
		if state := db.GetState(); state != databasepb.State_STATE_CREATING && state != databasepb.State_STATE_DESTROYING {
			status := members.Status(s.tx, db, s.now)
			s.checkDatabase(status)
			s.checkBackups(db.GetApp(), "database", db.Name(), status.GetBackupAlarm(), db.GetBackups().GetStatus().GetBackedUpAt())
		}
	}
	for _, schedule := range s.tx.Schedules(nil) {
		ref, called := schedule.GetApp(), schedule.GetSpec().GetName()
		key, what := appKey(notifypb.TypeSchedule, ref, called), "Schedule "+called+" of "+name(ref)
		if problem := s.tx.ScheduleProblem(schedule, s.now); problem != "" {
			s.bad(0, &notifypb.Event{
				Key: key, App: ref, Title: what + " failed", Detail: problem, Next: command("schedule history "+called, ref),
				Impact: last("Its last success was at ", "It has never succeeded.", schedule.GetSucceededAt()) + " Later runs start as usual.",
			})
		} else {
			s.fine(key, what+" works again", "")
		}
	}
}

// last returns a sentence with a time, or another one if there is none.
func last(before, none string, at *timestamppb.Timestamp) string {
	if at == nil {
		return none
	}
	return before + clock(at.AsTime()) + "."
}

func clock(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

func (s *scan) checkRepository(project *projectpb.Project) {
	source, ref := project.GetSource(), &apppb.Ref{Project: project.GetName()}
	switch key := keyOf(notifypb.TypeDeployment, "repository", project.GetName()); {
	case source == nil:
	case source.GetProblem() == "":
		s.fine(key, "The repository of "+name(ref)+" can be read again", "")
	default:
		s.bad(slowGrace, &notifypb.Event{
			Key: key, App: ref, Title: "The repository of " + name(ref) + " cannot be read", Detail: source.GetProblem(), Since: source.GetProblemSince(),
			Impact: "The apps keep running, but new commits are not deployed.", Next: "waypoint project inspect " + project.GetName(),
		})
	}
}

// checkBackups is for those of a "volume" or a "database".
func (s *scan) checkBackups(app *apppb.Ref, kind, called, problem string, newest *timestamppb.Timestamp) {
	ref := &apppb.Ref{Project: app.GetProject(), Workspace: app.GetWorkspace()}
	key := keyOf(notifypb.TypeBackup, kind, ref.GetProject(), ref.GetWorkspace(), called)
	what, impact := "Backups of "+kind+" "+called+" of "+name(ref), last("The newest backup is from ", "There is no backup.", newest)
	if problem == "" {
		s.fine(key, what+" work again", impact)
		return
	}
	next := map[string]string{"volume": "volume list", "database": "database status"}[kind]
	s.bad(slowGrace, &notifypb.Event{Key: key, App: ref, Title: what + " need attention", Detail: problem, Impact: impact, Next: command(next, ref)})
}

func (s *scan) checkDatabase(status *databasepb.Status) {
	db := status.GetDatabase()
	ref := &apppb.Ref{Project: db.GetApp().GetProject(), Workspace: db.GetApp().GetWorkspace()}
	down, degraded := appKey(notifypb.TypeDatabase, db.GetApp(), "down"), appKey(notifypb.TypeDatabase, db.GetApp(), "degraded")
	what := "Database " + db.Name() + " of " + name(ref)
	e := &notifypb.Event{App: ref, Detail: status.GetSummary(), Next: command("database status", ref)}
	if status.With(databasepb.Role_ROLE_PRIMARY) == nil {
		e.Key, e.Title = down, what+" is down"
		e.Impact = "Apps cannot use it. " + last("The newest backup is from ", "There is no backup.", db.GetBackups().GetStatus().GetBackedUpAt())
		s.bad(grace, e)
		s.unknown(degraded)
		return
	}
	s.fine(down, what+" is up again", status.GetSummary())
	if status.GetHealthy() {
		s.fine(degraded, what+" has all its members again", status.GetSummary())
		return
	}
	e.Key, e.Title, e.Impact = degraded, what+" lacks a member", "It serves, but may not survive another failure."
	s.bad(slowGrace, e)
}

package notify

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/databasepb"
	"waypoint/api/notifypb"
	"waypoint/api/projectpb"
	"waypoint/api/schedulepb"
	"waypoint/database/members"
)

// checkProjects checks repositories, backups, databases and schedules.
func (s *scan) checkProjects() {
	for _, project := range s.tx.Projects() {
		s.checkRepository(project)
		if box := s.tx.HostOutbox(project.GetName()); box != nil {
			s.checkPosts(project.GetName(), "statuses", box.GetStatuses())
			s.checkPosts(project.GetName(), "comments", box.GetComments())
		}
		for _, backups := range project.GetBackups() {
			if !backups.On() {
				continue
			}
			name := backups.GetSchedule().GetVolume()
			volume := project.Volume(backups.GetApp().GetWorkspace(), name)
			problem := s.tx.BackupProblem(volume, backups, s.now)
			s.checkBackups(backups.GetApp(), "volume", name, problem, backups.GetStatus().GetBackedUpAt())
		}
	}
	for _, db := range s.tx.Databases(nil) {
		if db.GetState() == databasepb.State_STATE_CREATING || db.GetState() == databasepb.State_STATE_DESTROYING {
			continue
		}
		status := members.Status(s.tx, db, s.now)
		s.checkDatabase(status)
		newestBackup := db.GetBackups().GetStatus().GetBackedUpAt()
		s.checkBackups(db.GetApp(), "database", db.Name(), status.GetBackupAlarm(), newestBackup)
	}
	for _, schedule := range s.tx.Schedules(nil) {
		s.checkSchedule(schedule)
	}
}

func (s *scan) checkSchedule(schedule *schedulepb.Schedule) {
	ref := schedule.GetApp()
	name := schedule.GetSpec().GetName()
	key := appKey(notifypb.TypeSchedule, ref, name)
	what := "Schedule " + name + " of " + appName(ref)
	problem := s.tx.ScheduleProblem(schedule, s.now)
	if problem == "" {
		s.reportHealthy(key, what+" works again", "")
		return
	}
	lastSuccess := timeSentence("Its last success was at ", "It has never succeeded.", schedule.GetSucceededAt())
	s.reportProblem(0, &notifypb.Event{
		Key:    key,
		App:    ref,
		Title:  what + " failed",
		Detail: problem,
		Next:   commandLine("schedule history "+name, ref),
		Impact: lastSuccess + " Later runs start as usual.",
	})
}

// timeSentence returns a sentence that begins with start and ends with a time. Without a time, it returns none.
func timeSentence(start, none string, at *timestamppb.Timestamp) string {
	if at == nil {
		return none
	}
	return start + timeText(at.AsTime()) + "."
}

func timeText(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

func newestBackupSentence(at *timestamppb.Timestamp) string {
	return timeSentence("The newest backup is from ", "There is no backup.", at)
}

func (s *scan) checkRepository(project *projectpb.Project) {
	source := project.GetSource()
	ref := &apppb.Ref{Project: project.GetName()}
	key := keyOf(notifypb.TypeDeployment, "repository", project.GetName())
	switch {
	case source == nil:
	case source.GetProblem() == "":
		s.reportHealthy(key, "The repository of "+appName(ref)+" can be read again", "")
	default:
		s.reportProblem(slowGrace, &notifypb.Event{
			Key:    key,
			App:    ref,
			Title:  "The repository of " + appName(ref) + " cannot be read",
			Detail: source.GetProblem(),
			Since:  source.GetProblemSince(),
			Impact: "The apps keep running, but new commits are not deployed.",
			Next:   "waypoint project inspect " + project.GetName(),
		})
	}
}

// checkPosts checks whether the Git host of a project takes a kind of posts: "statuses" or "comments".
func (s *scan) checkPosts(project, kind string, status *notifypb.Status) {
	ref := &apppb.Ref{Project: project}
	key := keyOf(notifypb.TypeDeployment, kind, project)
	what := "The Git host of " + appName(ref)
	if status.GetFailingSince() == nil {
		s.reportHealthy(key, what+" gets "+kind+" again", "")
		return
	}
	if s.tx.Project(project).GetSource().GetProblem() != "" { // That problem has its own alert.
		s.reportUnknown(key)
		return
	}
	s.reportProblem(slowGrace, &notifypb.Event{
		Key:    key,
		App:    ref,
		Title:  what + " does not get " + kind,
		Detail: status.GetError(),
		Since:  status.GetFailingSince(),
		Impact: "Deployments go on, but the host does not show how they end.",
		Next:   "waypoint project inspect " + project,
	})
}

// checkBackups checks the backups of a volume or a database. The kind is "volume" or "database".
func (s *scan) checkBackups(app *apppb.Ref, kind, name, problem string, newest *timestamppb.Timestamp) {
	ref := &apppb.Ref{Project: app.GetProject(), Workspace: app.GetWorkspace()}
	key := keyOf(notifypb.TypeBackup, kind, ref.GetProject(), ref.GetWorkspace(), name)
	what := "Backups of " + kind + " " + name + " of " + appName(ref)
	impact := newestBackupSentence(newest)
	if problem == "" {
		s.reportHealthy(key, what+" work again", impact)
		return
	}
	next := "database status"
	if kind == "volume" {
		next = "volume list"
	}
	s.reportProblem(slowGrace, &notifypb.Event{
		Key:    key,
		App:    ref,
		Title:  what + " need attention",
		Detail: problem,
		Impact: impact,
		Next:   commandLine(next, ref),
	})
}

func (s *scan) checkDatabase(status *databasepb.Status) {
	db := status.GetDatabase()
	ref := &apppb.Ref{Project: db.GetApp().GetProject(), Workspace: db.GetApp().GetWorkspace()}
	downKey := appKey(notifypb.TypeDatabase, db.GetApp(), "down")
	degradedKey := appKey(notifypb.TypeDatabase, db.GetApp(), "degraded")
	what := "Database " + db.Name() + " of " + appName(ref)
	e := &notifypb.Event{App: ref, Detail: status.GetSummary(), Next: commandLine("database status", ref)}
	if status.With(databasepb.Role_ROLE_PRIMARY) == nil {
		e.Key = downKey
		e.Title = what + " is down"
		e.Impact = "Apps cannot use it. " + newestBackupSentence(db.GetBackups().GetStatus().GetBackedUpAt())
		s.reportSymptom(awaitedBy("database", db.GetApp()), grace, e)
		s.reportUnknown(degradedKey)
		return
	}
	s.reportHealthy(downKey, what+" is up again", status.GetSummary())
	if status.GetHealthy() {
		s.reportHealthy(degradedKey, what+" has all its members again", status.GetSummary())
		return
	}
	e.Key = degradedKey
	e.Title = what + " lacks a member"
	e.Impact = "It serves, but may not survive another failure."
	s.reportSymptom(awaitedBy("database", db.GetApp()), slowGrace, e)
}

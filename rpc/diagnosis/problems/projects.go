package problems

import (
	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/notifypb"
	"waypoint/api/projectpb"
	"waypoint/api/schedulepb"
)

// The kinds of problems of repositories and schedules.
const (
	RepositoryUnreadable Kind = "repository-unreadable"
	PostsFailing         Kind = "posts-failing"
	ScheduleFailed       Kind = "schedule-failed"
)

func (s *scan) checkRepositories() {
	for _, project := range s.projects {
		s.checkRepository(project)
		if box := s.State.HostOutbox(project.GetName()); box != nil {
			s.checkPosts(project.GetName(), "statuses", box.GetStatuses())
			s.checkPosts(project.GetName(), "comments", box.GetComments())
		}
	}
}

func (s *scan) checkRepository(project *projectpb.Project) {
	source := project.GetSource()
	ref := &apppb.Ref{Project: project.GetName()}
	key := keyOf(notifypb.TypeDeployment, "repository", project.GetName())
	switch {
	case source == nil:
	case source.GetProblem() == "":
		s.ended(key, "The repository of "+AppName(ref)+" can be read again", "")
	default:
		s.add(&Problem{
			Key:     key,
			Kind:    RepositoryUnreadable,
			Subject: inProject("project", ref),
			Title:   "The repository of " + AppName(ref) + " cannot be read",
			Detail:  source.GetProblem(),
			Since:   source.GetProblemSince(),
			Impact:  "The apps keep running, but new commits are not deployed.",
			Remedy:  "waypoint project inspect " + project.GetName(),
			advice:  advise(editSource),
			Hold:    SlowGrace,
		})
	}
}

// checkPosts checks whether the Git host of a project takes a kind of posts: "statuses" or "comments".
func (s *scan) checkPosts(project, kind string, status *notifypb.Status) {
	ref := &apppb.Ref{Project: project}
	key := keyOf(notifypb.TypeDeployment, kind, project)
	what := "The Git host of " + AppName(ref)
	if status.GetFailingSince() == nil {
		s.ended(key, what+" gets "+kind+" again", "")
		return
	}
	if s.State.Project(project).GetSource().GetProblem() != "" { // That problem has its own alert.
		s.unknown(key)
		return
	}
	s.add(&Problem{
		Key:     key,
		Kind:    PostsFailing,
		Subject: inProject("project", ref),
		Title:   what + " does not get " + kind,
		Detail:  status.GetError(),
		Since:   status.GetFailingSince(),
		Impact:  "Deployments continue, but the host does not show how they end.",
		Remedy:  "waypoint project inspect " + project,
		advice:  advise(editSource),
		Hold:    SlowGrace,
	})
}

func (s *scan) checkSchedules() {
	for _, schedule := range s.State.Schedules(s.Only) {
		s.checkSchedule(schedule)
	}
}

func (s *scan) checkSchedule(schedule *schedulepb.Schedule) {
	ref := schedule.GetApp()
	name := schedule.GetSpec().GetName()
	key := appKey(notifypb.TypeSchedule, ref, name)
	what := "Schedule " + name + " of " + AppName(ref)
	problem := s.State.ScheduleProblem(schedule, s.Now)
	if problem == "" {
		s.ended(key, what+" works again", "")
		return
	}
	s.warn(ref, "schedule "+name+": "+problem)
	lastSuccess := timeSentence("Its last success was at ", "It has never succeeded.", schedule.GetSucceededAt())
	s.add(&Problem{
		Key:     key,
		Kind:    ScheduleFailed,
		Subject: &deploymentpb.Subject{Kind: "schedule", App: ref, Name: name},
		Title:   what + " failed",
		Detail:  problem,
		Remedy:  commandLine("schedule history "+name, ref),
		advice:  advise(inspect),
		Impact:  lastSuccess + " Later runs start as usual.",
	})
}

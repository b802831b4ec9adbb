package command

import (
	"testing"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/schedulepb"
	"waypoint/command/cli"
	"waypoint/test/clitest"
)

func TestScheduleCommandsExplainWhatNeedsAttention(t *testing.T) {
	const service = "waypoint.schedule.ScheduleService/"
	w := newTestEnv(t)
	w.WriteProject("shop", "web", "api")
	of := func(app, name string) *schedulepb.Status {
		return &schedulepb.Status{
			App: &apppb.Ref{Project: "shop", App: app, Workspace: "default"}, NextAt: clitest.Ago(-2 * time.Hour),
			Spec: &deploymentpb.ScheduleSpec{Name: name, Cron: "0 3 * * *", TimeZone: "UTC"},
		}
	}
	failed := of("web", "report")
	failed.LastRun = &schedulepb.Run{Sequence: 4, State: schedulepb.State_STATE_MISSED, Reason: "too late", Missed: 2, DueAt: clitest.Ago(22 * time.Hour)}
	failed.Problem = failed.GetLastRun().Summary()
	w.Cluster.Answer(service+"List", &schedulepb.ListResponse{Schedules: []*schedulepb.Status{of("api", "mail"), of("web", "mail"), failed}})
	w.Prints(`
   APP       WORKSPACE  SCHEDULE  CRON       ZONE  NEXT   LAST     RESULT
+  shop/api  default    mail      0 3 * * *  UTC   in 2h  -        -
+  shop/web  default    mail      0 3 * * *  UTC   in 2h  -        -
!  shop/web  default    report    0 3 * * *  UTC   in 2h  22h ago  missed

! shop/web: schedule report: run 4 was missed: too late
`, "schedule", "list")
	w.Fails(cli.ExitUsage, "select one with -app (api, web)", "schedule", "run", "mail")
	w.Fails(cli.ExitFailure, `no schedule "other"`, "schedule", "run", "other")

	w.Cluster.Answer(service+"ListRuns", &schedulepb.ListRunsResponse{Runs: []*schedulepb.Run{failed.GetLastRun()}})
	w.Prints(`
RUN  DUE      BY    STATE   TOOK  DEPLOYMENT  DETAILS
4    22h ago  cron  missed  -     -           too late; 2 earlier times passed without a leader
`, "schedule", "history", "report")
	if app := w.Cluster.Request(service + "ListRuns").(*schedulepb.ListRunsRequest).GetApp().GetApp(); app != "web" {
		t.Errorf("it asked for app %q", app)
	}
}

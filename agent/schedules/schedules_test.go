package schedules

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/schedulepb"
	"waypoint/rpc/rpctest"
)

// serving returns a node whose app has an hourly schedule and a ready instance "i".
func serving(t *testing.T) *rpctest.Fixture {
	f, app, limit := rpctest.New(t), &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}, durationpb.New(10*time.Minute)
	f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}})
	f.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{Token: &authpb.Token{Id: "t"}, Deployment: &deploymentpb.Deployment{
		Id: "d", App: app, Entrypoint: true, Schedules: []*deploymentpb.ScheduleSpec{{Name: "report", Cron: "@hourly", TimeZone: "UTC", Timeout: limit, StartWithin: limit}},
	}}})
	f.Do(&commandpb.Command_DeploymentFinish{DeploymentFinish: &commandpb.DeploymentFinish{Id: "d"}})
	f.Do(&commandpb.Command_ReleaseCreate{ReleaseCreate: &commandpb.ReleaseCreate{Release: &deploymentpb.Release{Id: "r", App: app, DeploymentId: "d"}}})
	f.Do(&commandpb.Command_ReleaseFinish{ReleaseFinish: &commandpb.ReleaseFinish{Id: "r"}})
	f.Do(&commandpb.Command_InstanceAttach{InstanceAttach: &commandpb.InstanceAttach{Instance: &deploymentpb.Instance{
		Id: "i", DeploymentId: "d", NodeId: f.NodeID, NodeBoot: f.BootID, Generation: 1,
	}}})
	f.Do(&commandpb.Command_InstanceUpdate{InstanceUpdate: &commandpb.InstanceUpdate{
		Id: "i", NodeId: f.NodeID, NodeBoot: f.BootID, Generation: 1, State: deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED, Phase: deploymentpb.Phase_PHASE_READY,
	}})
	return f
}

// lead does what a new leader does at a time, and returns the newest run.
func lead(f *rpctest.Fixture, now time.Time) *schedulepb.Run {
	due, _ := (&planner{}).plan(f.Store.Read(), now)
	for _, kind := range due {
		f.Lead(kind)
	}
	return append(f.Store.Read().AppRuns(nil), nil)[0]
}

func TestANewLeaderRunsOnlyTheNewestTimeThatHasPassed(t *testing.T) {
	f := serving(t)
	first := f.Store.Read().Schedules(nil)[0].GetHandledUntil().AsTime().Truncate(time.Hour).Add(time.Hour)
	if due, wait := (&planner{}).plan(f.Store.Read(), first.Add(-time.Second)); len(due) > 0 || wait != time.Second {
		t.Fatalf("a second before its time: %v, and a wait of %s", due, wait)
	}
	for range 2 {
		if run := lead(f, first.Add(185*time.Minute)); run.GetSequence() != 1 || run.GetMissed() != 3 || !run.GetDueAt().AsTime().Equal(first.Add(3*time.Hour)) || !run.GetState().Active() {
			t.Fatalf("got %v", run)
		}
	}
	if run := lead(f, first.Add(191*time.Minute)); run.GetState() != schedulepb.State_STATE_MISSED {
		t.Errorf("after start_within: %v", run)
	}
}

func TestARunWhoseInstanceStaysAwayIsLost(t *testing.T) {
	f := serving(t)
	lead(f, time.Now().Add(time.Hour))
	f.Do(&commandpb.Command_ScheduleClaim{ScheduleClaim: &commandpb.ScheduleClaim{Id: f.Store.Read().AppRuns(nil)[0].GetId(), InstanceId: "i", SessionId: "s"}})
	f.Do(&commandpb.Command_NodeLost{NodeLost: &commandpb.NodeLost{NodeId: f.NodeID, BootId: f.BootID}})
	left := f.Store.Read().Instance("i").GetChangedAt().AsTime()
	if run := lead(f, left.Add(awayLimit-time.Second)); run.GetState() != schedulepb.State_STATE_RUNNING {
		t.Errorf("while it may come back: %v", run)
	}
	if run := lead(f, left.Add(awayLimit)); run.GetState() != schedulepb.State_STATE_LOST {
		t.Errorf("afterwards: %v", run)
	}
}

func TestOutputHasNoByteTwiceAndNoGap(t *testing.T) {
	o := newOutput(&schedulepb.Output{Tail: []byte("ab"), Stdout: 2})
	o.add(0, 1, []byte("bc"))
	o.add(1, 0, []byte("!"))
	if got := o.kept(); string(got.GetTail()) != "abc!" || got.Total() != 4 {
		t.Errorf("got %v", got)
	}
	o.add(0, 10, []byte("k"))
	if got := o.kept(); string(got.GetTail()) != "k" || got.Total() != 12 {
		t.Errorf("after a gap: %v", got)
	}
	o.add(0, 11, bytes.Repeat([]byte("x"), 4*unacked))
	if got := o.kept(); len(got.GetTail()) != schedulepb.MaxOutput || o.ack().GetStdout() != got.GetStdout()-unacked {
		t.Errorf("%d bytes are kept, and %v acknowledged", len(got.GetTail()), o.ack())
	}
}

func TestTheTimesOfAnUpdateGetOneRunAfterward(t *testing.T) {
	f := serving(t)
	// The last time has passed for longer than start_within.
	schedule := proto.CloneOf(f.Store.Read().Schedules(nil)[0])
	schedule.Spec.Cron = fmt.Sprintf("%d * * * *", (time.Now().UTC().Minute()+30)%60)
	schedule.HandledUntil = timestamppb.New(time.Now().Add(-3 * time.Hour))
	rpctest.Put(f, schedule)
	d := proto.CloneOf(f.Store.Read().Deployment("d"))
	d.Schedules[0] = schedule.GetSpec()
	rpctest.Put(f, d)

	_, end := f.BeginUpdate("shop", "default")
	if run := lead(f, time.Now()); run != nil {
		t.Fatalf("during the update: %v", run)
	}
	// A version without the schedule is released, and then reverted.
	f.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{
		Token: &authpb.Token{Id: "t2"}, Deployment: &deploymentpb.Deployment{Id: "new", App: d.GetApp(), Entrypoint: true},
	}})
	f.Do(&commandpb.Command_DeploymentFinish{DeploymentFinish: &commandpb.DeploymentFinish{Id: "new"}})
	for _, id := range []string{"new", "d"} {
		f.Do(&commandpb.Command_ReleaseCreate{ReleaseCreate: &commandpb.ReleaseCreate{Release: &deploymentpb.Release{Id: id, App: d.GetApp(), DeploymentId: id}}})
		f.Do(&commandpb.Command_ReleaseFinish{ReleaseFinish: &commandpb.ReleaseFinish{Id: id}})
	}
	end()
	for range 2 {
		if run := lead(f, time.Now()); run.GetSequence() != 1 || !run.GetState().Active() {
			t.Fatalf("after the update: %v", run)
		}
	}
}

func TestAPendingRunOutlastsAnUpdate(t *testing.T) {
	f := serving(t)
	lead(f, time.Now().Add(time.Hour))
	_, end := f.BeginUpdate("shop", "default")
	run := lead(f, time.Now().Add(5*time.Hour))
	if instances, _ := f.Store.Read().RunInstances(run); len(instances) > 0 || !run.GetState().Active() {
		t.Fatalf("during the update, %v may start in %v", run, instances)
	}
	end()
	f.Do(&commandpb.Command_ScheduleClaim{ScheduleClaim: &commandpb.ScheduleClaim{Id: run.GetId(), InstanceId: "i", SessionId: "s"}})
}

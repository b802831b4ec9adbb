package ui

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/deploymentpb"
	"waypoint/api/usagepb"
)

func TestTimelineOffersTheRollbackOfTheCommandLine(t *testing.T) {
	const succeeded = deploymentpb.Status_STATUS_SUCCEEDED
	p := &appPage{}
	release := func(d *deploymentpb.Deployment, job string, second int64) {
		p.Releases = slices.Insert(p.Releases, 0, &deploymentpb.Release{
			DeploymentId: d.Id, DeploymentSequence: d.Sequence, Status: succeeded,
			Fence: &deploymentpb.Fence{JobId: job}, CreatedAt: &timestamppb.Timestamp{Seconds: second},
		})
		p.Status, p.Serving = &deploymentpb.AppStatus{Released: d}, []string{d.Id}
	}
	for n := int64(1); n <= 5; n++ {
		id := fmt.Sprint(n)
		d := &deploymentpb.Deployment{Id: id, Sequence: uint64(n), Status: succeeded, Fence: &deploymentpb.Fence{JobId: id}, CreatedAt: &timestamppb.Timestamp{Seconds: n}}
		p.Deployments = slices.Insert(p.Deployments, 0, d)
		if n == 2 {
			d.Status = deploymentpb.Status_STATUS_DESTROYED
		}
		if n != 3 {
			release(d, id, n)
		}
	}
	release(p.Deployments[1], "rollback", 6)
	var got []string
	for _, e := range foldEntries(p.timeline(nil, nil))[0] {
		got = append(got, fmt.Sprintln(e.What, e.Version, e.Serves, e.CanRelease, e.IsRollback))
	}
	equal(t, strings.Join(got, ""), `Rollback to v4 true false false
Deployment v5 false true false
Deployment v4 false false false
Deployment v1 false true true
`)
}

func TestLostInstancesAreFoldedAwayOnceReplaced(t *testing.T) {
	const attached, lost = deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED, deploymentpb.InstanceState_INSTANCE_STATE_LOST
	p := &appPage{Status: &deploymentpb.AppStatus{Deployment: &deploymentpb.Deployment{Id: "v2", Instances: 2}}}
	shownWith := func(id, deployment string, s deploymentpb.InstanceState) (shown string) {
		at := &timestamppb.Timestamp{Seconds: int64(len(p.Instances))}
		p.Instances = append(p.Instances, &deploymentpb.Instance{Id: id, DeploymentId: deployment, State: s, ChangedAt: at})
		for _, i := range p.foldInstances()[0] {
			shown += i.GetId()
		}
		return shown
	}
	equal(t, shownWith("a", "v1", attached), "")
	equal(t, shownWith("b", "v2", lost), "b")
	equal(t, shownWith("c", "v2", lost), "cb")
	equal(t, shownWith("d", "v2", attached), "dc")
	equal(t, shownWith("e", "v2", attached), "de")
}

func TestGraphsAddUpStepsAndLeaveGaps(t *testing.T) {
	axis := timeAxis{start: time.Unix(30, 0), step: time.Minute, Slots: 3} // The first step of the servers is before it.
	graphs := trafficGraphs(axis, &usagepb.TrafficResponse{Step: durationpb.New(30 * time.Second), Apps: []*usagepb.Traffic{{
		Requests: []uint64{9, 400, 600, 0, 0, 20},
		Errors:   []uint64{9, 0, 0, 0, 0, 20},
		Latency: []*usagepb.LatencyBucket{
			{Within: durationpb.New(100 * time.Millisecond), Answers: []uint64{9, 400, 600, 0, 0, 0}},
			{Answers: []uint64{0, 0, 0, 0, 0, 20}},
		},
	}}})
	equal(t, graphs[0].Figure.Word+" "+graphs[0].Bars, "1,020 M0.1 100V0h.8V100zM2.1 100V98h.8V100z")
	equal(t, graphs[1].Figure.Kind+" "+graphs[1].Note, "warning 2.0% of requests")
	equal(t, graphs[2].Figure.Word+" "+graphs[2].Line, "≤ 100 ms M0 5L0.5 5h.5M2 0L2.5 0h.5")
	equal(t, trafficGraphs(axis, nil)[2].Figure.Word, noFigure)
}

func TestLatencyEndsAtTheSlowestAnswer(t *testing.T) {
	axis := timeAxis{start: time.Unix(0, 0), step: time.Minute, Slots: 1}
	graphOf := func(slowestMS ...uint32) graph {
		return trafficGraphs(axis, &usagepb.TrafficResponse{Step: durationpb.New(time.Minute), Apps: []*usagepb.Traffic{{
			Requests: []uint64{20}, SlowestMs: slowestMS,
			Latency: []*usagepb.LatencyBucket{
				{Within: durationpb.New(2500 * time.Millisecond), Answers: []uint64{0}},
				{Within: durationpb.New(10 * time.Second), Answers: []uint64{20}},
				{Answers: []uint64{0}},
			},
		}}})[2]
	}
	equal(t, graphOf(2510).Top+", "+graphOf(2510).Figure.Word, "about 2.5 s, ≤ 2.5 s")
	equal(t, graphOf().Figure.Word, "≤ 10 s") // Servers of release 0.6 know no more.
}

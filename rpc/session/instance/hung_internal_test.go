package instance

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/deploymentpb"
	"waypoint/api/nodepb"
	"waypoint/rpc/session/attach"
)

func TestOnlyAnAppThatHasWorkedAndAnswersNobodyHangs(t *testing.T) {
	ago := func(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(time.Now().Add(-d)) }
	long := 3 * time.Minute
	checked := &deploymentpb.Service{Health: &deploymentpb.HealthCheck{Http: "/up"}}
	worker := &deploymentpb.Service{Worker: true, Health: &deploymentpb.HealthCheck{Command: []string{"true"}}}
	silent := hang{wasReady: true, silentSince: time.Now().Add(-long)}
	ignored := &nodepb.Responsiveness{AnsweredAt: ago(long), SilentSince: ago(long)}

	for name, c := range map[string]struct {
		service *deploymentpb.Service
		checks  hang
		seen    []*nodepb.Responsiveness
		want    bool
	}{
		"no visitors":               {service: checked, checks: silent, want: true},
		"ignored visitors":          {service: checked, checks: silent, seen: []*nodepb.Responsiveness{ignored}, want: true},
		"no check":                  {seen: []*nodepb.Responsiveness{ignored}, want: true},
		"not for long":              {service: checked, checks: hang{wasReady: true, silentSince: time.Now()}},
		"never ready":               {service: checked, checks: hang{silentSince: silent.silentSince}},
		"the check is answered":     {service: checked, checks: hang{wasReady: true}, seen: []*nodepb.Responsiveness{ignored}},
		"a worker":                  {service: worker, checks: silent},
		"no check and no visitors":  {},
		"no check, never answered":  {seen: []*nodepb.Responsiveness{{SilentSince: ago(long)}}},
		"another server has answer": {service: checked, checks: silent, seen: []*nodepb.Responsiveness{ignored, {AnsweredAt: ago(0)}}},
		"a long request":            {seen: []*nodepb.Responsiveness{{AnsweredAt: ago(long), SilentSince: ago(long), IsAwaited: true}}},
		"an endless request": {
			seen: []*nodepb.Responsiveness{{AnsweredAt: ago(time.Hour), SilentSince: ago(time.Hour), IsAwaited: true}}, want: true,
		},
		"an earlier child": {seen: []*nodepb.Responsiveness{{ChildStarts: 7, AnsweredAt: ago(long), SilentSince: ago(long)}}},
	} {
		vitals := map[string]*nodepb.StatusResponse{}
		for i, seen := range c.seen {
			vitals[string(rune('a'+i))] = &nodepb.StatusResponse{Vitals: &nodepb.Vitals{Instances: map[string]*nodepb.Responsiveness{"i": seen}}}
		}
		r := New(Config{Node: attach.Node{Logger: hclog.NewNullLogger()}, Vitals: func() map[string]*nodepb.StatusResponse { return vitals }})
		a := &attachment{inst: &instance{id: "i"}, checks: checks{service: c.service, hang: c.checks}}
		a.row = &deploymentpb.Instance{Id: "i", ChildPid: 1, Phase: deploymentpb.Phase_PHASE_UNREADY}
		if err := r.streams.Put("i", a); err != nil {
			t.Fatal(err)
		}

		if got := r.isHung(a); got != c.want {
			t.Errorf("%s: hangs = %t, want %t", name, got, c.want)
		}
	}
}

func TestTheChecksOfASlowAppWaitUntilTheyAreAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const takes = 20 * time.Second
		r := New(Config{
			Node: attach.Node{Logger: hclog.NewNullLogger()},
			Check: func(_ context.Context, _ *deploymentpb.Instance, s *deploymentpb.Service) error {
				<-time.After(min(takes, s.GetHealth().Limit()))
				if s.GetHealth().Limit() < takes {
					return &NotReadyError{IsSilent: true}
				}
				return nil
			},
		})
		service := &deploymentpb.Service{Health: &deploymentpb.HealthCheck{Http: "/up"}}

		h := hang{wasReady: true}
		for range 6 {
			var failed *NotReadyError
			if err := r.checkPatiently(nil, service, h.patience); !errors.As(err, &failed) {
				t.Fatalf("the check ends with %v, want a failure, since it takes longer than its timeout", err)
			}
			h.noteFailure(failed, deploymentpb.Phase_PHASE_UNREADY, service.GetHealth())
		}
		if !h.silentSince.IsZero() {
			t.Errorf("the app counts as silent with a patience of %s, want it to count as slow", h.patience)
		}
	})
}

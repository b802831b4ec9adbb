package drain

import (
	"testing"
	"time"

	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
)

func TestTheSpareIsMadeTheLeaderOnlyInACalmAndNotForever(t *testing.T) {
	const lead = jobpb.MachineWork_ACTION_LEAD
	during := func(c calm) change { return func(v *view) { v.calm = c } }
	failure := job(lead, failed)

	for _, c := range []struct {
		name            string
		changes         []change
		submits, awaits bool
	}{
		{name: "all is calm", submits: true},
		{name: "it leads", changes: []change{func(v *view) { v.machine.LeadsSwarm = true }}},
		{name: "it is not the spare", changes: []change{func(v *view) { v.machine.Spare = false }}},
		{name: "a deployment runs", changes: []change{during(busy)}},
		{name: "its own job runs", changes: []change{during(busy), job(lead, running)}, awaits: true},
		{name: "a machine fails during its job", changes: []change{during(troubled), job(lead, running)}},
		{name: "the record lags", changes: []change{job(lead, succeeded), after(leadPause / 2)}},
		{name: "it has lost an election since", changes: []change{job(lead, succeeded), after(leadPause)}, submits: true},
		{name: "two failures", changes: []change{failure, failure, after(time.Hour)}, submits: true},
		{name: "three failures", changes: []change{failure, failure, failure, after(time.Hour)}},
		{name: "three failures long ago", changes: []change{failure, failure, failure, after(leadWindow)}, submits: true},
	} {
		v := newView(machinepb.Drain_PHASE_UNSPECIFIED)
		v.machine.SpreadBootId, v.machine.Spare, v.calm = "new", true, idle
		for _, change := range c.changes {
			change(&v)
		}

		s := next(v)
		if submits, awaits := s.submit.GetAction() == lead, s.awaitedJob != ""; submits != c.submits || awaits != c.awaits {
			t.Errorf("%s: submits = %t and awaits = %t, want %t and %t", c.name, submits, awaits, c.submits, c.awaits)
		}
	}
}

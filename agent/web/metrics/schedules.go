package metrics

import (
	"waypoint/api/schedulepb"
	"waypoint/fsm/state"
)

// schedules returns the metrics of the scheduled commands of apps. Only the leader shows these metrics, as for backups.
func (c Config) schedules() []family {
	each := func(name, help string, value func(*state.Tx, *schedulepb.Schedule) float64) family {
		return gauges(name, help, func(emit emit) {
			if !c.leads() {
				return
			}
			tx := c.Store.Read()
			for _, s := range tx.Schedules(nil) {
				app := s.GetApp()
				emit(value(tx, s), app.GetProject(), app.GetApp(), app.GetWorkspace(), s.GetSpec().GetName())
			}
		}, "project", "app", "workspace", "name")
	}
	return []family{
		each("waypoint_schedule_failing",
			"1 if the last run of a schedule failed, timed out, was lost or missed, or the next finds no instance.",
			func(tx *state.Tx, s *schedulepb.Schedule) float64 {
				return number(tx.ScheduleProblem(s, c.Now()) != "")
			}),
		each("waypoint_schedule_success_timestamp_seconds", "End of the last run that succeeded; 0 if none has.",
			func(_ *state.Tx, s *schedulepb.Schedule) float64 { return float64(s.GetSucceededAt().GetSeconds()) }),
	}
}

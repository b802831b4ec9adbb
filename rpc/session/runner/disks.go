package runner

import "waypoint/api/runnerpb"

// Disks asks the runner agents that are attached here how full their disks are. It does not wait, but returns
// their previous answers.
func (r *Registry) Disks() (list []*runnerpb.Disks) {
	for _, s := range r.streams.All() {
		if s.row.GetLocal() {
			continue
		}
		s.push(&runnerpb.Down{Kind: &runnerpb.Down_ReportDisks{ReportDisks: true}})
		if last := s.disks.Load(); last != nil {
			list = append(list, &runnerpb.Disks{Host: s.row.GetHost(), Disks: last.GetDisks(), Ephemeral: last.GetEphemeral()})
		}
	}
	return list
}

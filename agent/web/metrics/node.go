package metrics

import (
	"crypto/x509"
	"strings"
	"time"

	"waypoint/api/jobpb"
	"waypoint/cluster/gossip"
	"waypoint/fsm/state"
	"waypoint/version"
)

// sessions is what is connected to this node.
func (c Config) sessions() []family {
	return []family{
		gauge("waypoint_instances_attached", "Instances that are connected to this node.", func() float64 { return float64(c.Instances.Attached()) }),
		gauge("waypoint_runners_attached", "Runners that are connected to this node.", func() float64 { return float64(c.Runners.Attached()) }),
		gauge("waypoint_exec_sessions", "Exec sessions in instances that are connected to this node.", func() float64 { return float64(c.Execs.Open()) }),
		counter("waypoint_log_lines_received_total", "Log lines received from instances.", func() uint64 {
			received, _ := c.Instances.LogLines()
			return received
		}),
		counter("waypoint_log_lines_dropped_total", "Log lines that an instance wrote and could not keep until it had a connection.", func() uint64 {
			_, dropped := c.Instances.LogLines()
			return dropped
		}),
	}
}

// jobs is the cluster's jobs. Only the leader shows them, so that no job counts twice.
func (c Config) jobs() []family {
	leads := func() bool { return c.Cluster.Consensus.Leading() != nil }
	return []family{
		gauges("waypoint_jobs", "Jobs of the cluster by state; of the ended ones only those that are still kept.", func(emit emit) {
			if !leads() {
				return
			}
			counts := make(map[jobpb.State]int)
			for _, j := range c.Store.Read().Jobs(state.JobFilter{}) {
				counts[j.GetState()]++
			}
			for number, name := range jobpb.State_name {
				if s := jobpb.State(number); s != jobpb.State_STATE_UNSPECIFIED {
					emit(float64(counts[s]), strings.ToLower(strings.TrimPrefix(name, "STATE_")))
				}
			}
		}, "state"),
		gauges("waypoint_jobs_oldest_queued_seconds", "How long the oldest queued job has been waiting for a runner; 0 if none is.", func(emit emit) {
			if !leads() {
				return
			}
			for j := range c.Store.Read().QueuedJobs() {
				emit(c.Now().Sub(j.GetCreatedAt().AsTime()).Seconds())
				return
			}
			emit(0)
		}),
	}
}

// node is the rest: the node itself, its certificates, and the others in its eyes.
func (c Config) node() []family {
	return []family{
		counter("waypoint_audit_lines_dropped_total", "Lines that are missing in the audit log, because its file could not be written.", func() uint64 {
			if c.AuditDropped == nil {
				return 0
			}
			return c.AuditDropped()
		}),
		gauges("waypoint_build_info", "1, with the release and commit of this node.", func(emit emit) { emit(1, version.Release, version.Commit) }, "release", "commit"),
		gauges("waypoint_gossip_members", "Members of the cluster by their state according to gossip.", func(emit emit) {
			counts := make(map[string]int)
			for _, m := range c.Cluster.Membership.Roster.Members() {
				counts[m.GetGossip()]++
			}
			for _, s := range []gossip.State{gossip.Alive, gossip.Dead, gossip.Left, gossip.Unknown} {
				emit(float64(counts[string(s)]), string(s))
			}
		}, "state"),
		gauge("waypoint_clock_held_step_seconds", "How far the clocks of most voters are ahead of cluster time, if that does not follow them; otherwise 0.", func() float64 {
			return c.Cluster.Consensus.Clock.HeldStep().Seconds()
		}),
		gauges("waypoint_certificate_expiry_timestamp_seconds", "When a certificate expires: that of the node, of the cluster's CA, and of the HTTPS port.", func(emit emit) {
			for use, expires := range c.expiries() {
				emit(float64(expires.Unix()), use)
			}
		}, "certificate"),
	}
}

// archives is about the snapshot archives that this node saves by itself.
func (c Config) archives() []family {
	return []family{
		gauges("waypoint_archive_interval_seconds", "Interval at which this node saves snapshot archives; no value if it saves none.", func(emit emit) {
			if status := c.Archives(); status != nil {
				emit(status.GetEvery().AsDuration().Seconds())
			}
		}),
		gauges("waypoint_archive_timestamp_seconds", "Time of the newest archive that was saved and with which the archive command, if there is one, has succeeded; 0 if there is none.", func(emit emit) {
			if status := c.Archives(); status != nil {
				emit(float64(status.GetCompletedAt().GetSeconds()))
			}
		}),
	}
}

func (c Config) expiries() map[string]time.Time {
	expiries := map[string]time.Time{
		"node": c.Cluster.Identity.Certificate().Leaf.NotAfter, "https": c.Certificate().NotAfter,
	}
	if ca, err := x509.ParseCertificate(c.Cluster.Identity.CA()); err == nil { // it was checked at the start
		expiries["ca"] = ca.NotAfter
	}
	return expiries
}

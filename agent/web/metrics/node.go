package metrics

import (
	"crypto/x509"
	"strings"

	"waypoint/api/jobpb"
	"waypoint/cluster/gossip"
	"waypoint/fsm/state"
	"waypoint/version"
)

// sessions returns the metrics of what is connected to this node.
func (c Config) sessions() []family {
	return []family{
		gauge("waypoint_instances_attached", "Instances that are connected to this node.",
			func() float64 { return float64(c.Instances.Attached()) }),
		gauge("waypoint_runners_attached", "Runners that are connected to this node.",
			func() float64 { return float64(c.Runners.Attached()) }),
		gauge("waypoint_exec_sessions", "Exec sessions in instances that are connected to this node.",
			func() float64 { return float64(c.Execs.Open()) }),
		counter("waypoint_log_lines_received_total", "Log lines received from instances.",
			func() uint64 {
				received, _ := c.Instances.LogLines()
				return received
			}),
		counter("waypoint_log_lines_dropped_total",
			"Log lines that an instance wrote and could not keep until it had a connection.",
			func() uint64 {
				_, dropped := c.Instances.LogLines()
				return dropped
			}),
	}
}

// jobs returns the metrics of the cluster's jobs. Only the leader shows these metrics, so that no job counts twice.
func (c Config) jobs() []family {
	return []family{
		gauges("waypoint_jobs", "Jobs of the cluster by state; of the ended ones only those that are still kept.",
			c.emitJobCounts, "state"),
		gauges("waypoint_jobs_oldest_queued_seconds",
			"How long the oldest queued job has been waiting for a runner; 0 if none is.",
			c.emitOldestQueued),
	}
}

func (c Config) emitJobCounts(emit emit) {
	if !c.leads() {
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
}

func (c Config) emitOldestQueued(emit emit) {
	if !c.leads() {
		return
	}
	for oldest := range c.Store.Read().QueuedJobs() {
		emit(c.Now().Sub(oldest.GetCreatedAt().AsTime()).Seconds())
		return
	}
	emit(0)
}

// node returns the metrics of the node itself, of its certificates, and of its view of the other nodes.
func (c Config) node() []family {
	return []family{
		counter("waypoint_audit_lines_dropped_total",
			"Lines that are missing in the audit log, because its file could not be written.",
			func() uint64 {
				if c.AuditDropped == nil {
					return 0
				}
				return c.AuditDropped()
			}),
		gauges("waypoint_build_info", "1, with the release and commit of this node.",
			func(emit emit) { emit(1, version.Release, version.Commit) }, "release", "commit"),
		gauges("waypoint_gossip_members", "Members of the cluster by their state according to gossip.",
			c.emitGossipMembers, "state"),
		gauge("waypoint_clock_held_step_seconds",
			"How far most voters' clocks are ahead while cluster time refuses to follow their jump; otherwise 0.",
			func() float64 { return c.Cluster.Consensus.Clock.HeldStep().Seconds() }),
		gauges("waypoint_certificate_expiry_timestamp_seconds",
			"When a certificate expires: that of the node, of the cluster's CA, and of the HTTPS port.",
			c.emitExpiries, "certificate"),
	}
}

func (c Config) emitGossipMembers(emit emit) {
	counts := make(map[string]int)
	for _, m := range c.Cluster.Membership.Roster.Members() {
		counts[m.GetGossip()]++
	}
	for _, s := range []gossip.State{gossip.Alive, gossip.Dead, gossip.Left, gossip.Unknown} {
		emit(float64(counts[string(s)]), string(s))
	}
}

func (c Config) emitExpiries(emit emit) {
	emitExpiry := func(use string, certificate *x509.Certificate) { emit(float64(certificate.NotAfter.Unix()), use) }
	emitExpiry("node", c.Cluster.Identity.Certificate().Leaf)
	emitExpiry("https", c.Certificate())
	// The authority's certificate was checked when the node started, so parsing it does not fail.
	if ca, err := x509.ParseCertificate(c.Cluster.Identity.CA()); err == nil {
		emitExpiry("ca", ca)
	}
}

// archives returns the metrics of the snapshot archives that this node saves by itself.
func (c Config) archives() []family {
	return []family{
		gauges("waypoint_archive_interval_seconds",
			"Interval at which this node saves snapshot archives; no value if it saves none.",
			func(emit emit) {
				if status := c.Archives(); status != nil {
					emit(status.GetEvery().AsDuration().Seconds())
				}
			}),
		gauges("waypoint_archive_timestamp_seconds",
			"Time of the newest saved snapshot archive, or 0. "+
				"If an archive command is set, an archive counts only after that command has succeeded.",
			func(emit emit) {
				if status := c.Archives(); status != nil {
					emit(float64(status.GetCompletedAt().GetSeconds()))
				}
			}),
	}
}

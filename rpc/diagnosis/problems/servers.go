package problems

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/notifypb"
	"waypoint/api/runnerpb"
	"waypoint/internal/amount"
	"waypoint/rpc/diagnosis/inventory"
)

// The kinds of problems of servers, and of the disks of servers and runners.
const (
	ServerLost    Kind = "server-lost"
	ServerDrained Kind = "server-drained"
	ServerBehind  Kind = "server-behind"
	GossipLost    Kind = "gossip-lost"
	QuorumAtRisk  Kind = "quorum-at-risk"
	ArchivesLate  Kind = "archives-late"
	DiskFull      Kind = "disk-full"
)

// A disk is nearly full from diskFull percent on, and its alert ends below diskFine percent.
const (
	diskFull = 90
	diskFine = 85
)

func serverKey(nodeID string) string { return keyOf(notifypb.TypeServer, nodeID) }

// machineOfServer returns the name of the machine that has a server.
func (s *scan) machineOfServer(nodeID string) string {
	for _, m := range s.cluster.Machines {
		if m.Server != nil && m.Server.ID == nodeID {
			return m.Name
		}
	}
	return s.State.Node(nodeID).GetName()
}

func (s *scan) checkServers() {
	quorum := clusterpb.QuorumOf(s.Servers)
	impact := fmt.Sprintf("%d of %s are up", quorum.Up, amount.Count(quorum.Voters, "voting server"))
	if clusterpb.OnlyVoter(s.Servers).Responds() {
		impact = "The only voting server is up"
	}
	switch spare := quorum.Spare(); {
	case spare > 0:
		impact += fmt.Sprintf(", so the cluster works, and %d more may fail.", spare)
	case spare == 0:
		impact += ", so the cluster works."
	default:
		impact += "."
	}
	for _, m := range s.cluster.Machines {
		if m.Server != nil {
			s.checkServer(m, impact)
			s.checkHealth(m, impact)
			s.checkVitals(m)
			s.checkLogHistory(m)
		}
	}
	s.checkQuorum(quorum, impact)
}

func (s *scan) checkQuorum(quorum clusterpb.Quorum, impact string) {
	key := keyOf(notifypb.TypeQuorum, "cluster")
	if quorum.Voters <= 1 {
		return
	}
	if quorum.Spare() > 0 {
		s.ended(key, "The cluster can lose a server again", impact)
		return
	}
	p := &Problem{
		Key:     key,
		Kind:    QuorumAtRisk,
		Subject: named("cluster", ""),
		Title:   "The cluster loses its quorum if one more server fails",
		Detail:  "two voting servers tolerate no failure: add a third",
		Impact: impact + " Without a quorum apps keep running, but nothing can be changed, " +
			"and no more messages are sent.",
		Remedy: "waypoint operator members",
		advice: advise(inspect).withCommand("", "waypoint machine add USER@HOST"),
		Hold:   SlowGrace, // It stays so if all missing servers were drained, as for an upgrade.
	}
	var names []string
	for _, m := range s.Servers {
		if lost := s.byKey[serverKey(m.GetNode().GetId())]; lost != nil && m.Votes() {
			names = append(names, m.GetNode().GetName())
			p.Detail = "no contact with " + strings.Join(names, ", ")
			p.advice = advise(inspect)
			p.Cause = cmp.Or(p.Cause, lost.Cause)
			p.Hold = min(p.Hold, lost.Hold)
		}
		if m.GetHealth().GetBehind() && m.Votes() && len(names) == 0 {
			p.Detail = m.GetNode().GetName() + " does not keep up with the log"
			p.advice = advise(inspect)
		}
	}
	if quorum.Spare() < 0 {
		p.Title = "The cluster has no quorum"
		p.Severity = outage
		p.Impact += " " + clusterpb.ViewMayBeOld
	}
	s.add(p)
}

func (s *scan) checkServer(m *inventory.Machine, impact string) {
	what := "Server " + m.Server.Name
	p := &Problem{
		Key:     serverKey(m.Server.ID),
		Kind:    ServerLost,
		Subject: named("server", m.Server.Name),
		Title:   what + " is lost",
		Detail:  "it does not respond at " + m.Server.Addr,
		Impact:  impact,
		Remedy:  "waypoint operator members",
		advice:  advise(inspect).withCommand(m.Name, "sudo systemctl status waypoint-server"),
		Cause:   s.absence(m.Name),
		Hold:    Grace,
	}
	if m.Server.Drained {
		p.Hold = SlowGrace
	} else if p.Cause == "" {
		p.Severity = failure
	}
	if silence := time.Duration(m.Server.Health.GetLastContactMs()) * time.Millisecond; silence >= time.Second {
		p.Detail += "; the leader last heard from it " + amount.Span(silence.Round(time.Second)) + " ago"
	}
	if !m.Server.Responds {
		s.add(p)
		return
	}
	s.ended(p.Key, what+" is back", impact)
	if m.Server.Drained && p.Cause == "" {
		p.Key += "drained/"
		p.Kind = ServerDrained
		p.Title = what + " is drained"
		p.Detail = "its clients are moved to other servers"
		p.advice = advise(resumeServer)
		p.Hold = Reminder
		s.add(p)
	}
}

// checkHealth checks what can be wrong with a server that responds to the leader.
func (s *scan) checkHealth(m *inventory.Machine, impact string) {
	what := "Server " + m.Server.Name
	behindKey := keyOf(notifypb.TypeServer, "behind", m.Server.ID)
	gossipKey := keyOf(notifypb.TypeServer, "gossip", m.Server.ID)
	health := m.Server.Health
	if !health.GetFromLeader() || !health.GetResponds() {
		s.unknown(behindKey)
		s.unknown(gossipKey)
		return
	}

	if health.GetBehind() {
		s.add(&Problem{
			Key:     behindKey,
			Kind:    ServerBehind,
			Subject: named("server", m.Server.Name),
			Title:   what + " is behind",
			Detail:  fmt.Sprintf("it responds, but lacks %d of the leader's log entries: check its disk and network", health.GetLag()),
			Impact:  impact,
			Remedy:  "waypoint operator members",
			advice:  advise(inspect).withCommand(m.Name, serverLogCommand),
			Hold:    SlowGrace, // A new server may need a while for a large state.
		})
	} else {
		s.ended(behindKey, what+" has caught up", impact)
	}

	if health.GetGossipLost() {
		s.add(&Problem{
			Key:     gossipKey,
			Kind:    GossipLost,
			Subject: named("server", m.Server.Name),
			Title:   "Gossip does not reach server " + m.Server.Name,
			Detail:  "let all servers reach " + s.State.Node(m.Server.ID).GetGossipAddr() + " and each other's gossip port, by TCP and UDP",
			Impact:  "The server works. But servers cannot join, find new addresses, or begin to use a new release's features.",
			Remedy:  "waypoint operator members",
			advice:  advise(inspect).withCommand(m.Name, serverLogCommand),
			Hold:    Grace,
		})
	} else {
		s.ended(gossipKey, "Gossip reaches server "+m.Server.Name+" again", impact)
	}
}

// checkVitals checks what only a node itself knows: its disks, its certificates and its archives.
func (s *scan) checkVitals(m *inventory.Machine) {
	subject := named("server", m.Server.Name)
	status := s.Vitals[m.Server.ID]
	what := "server " + m.Server.Name
	disksKey := keyOf(notifypb.TypeDisk, "server", m.Server.ID)
	archivesKey := keyOf(notifypb.TypeBackup, "archives", m.Server.ID)
	if status.GetVitals() == nil {
		s.unknown(disksKey)
		s.unknown(archivesKey)
		s.unknown(keyOf(notifypb.TypeExpiry, "server", m.Server.ID))
		return
	}
	s.checkDisks(what, m.Name, status.GetVitals().GetDisks(), Problem{
		Key:     disksKey,
		Subject: subject,
		Impact:  "It still works. The server stops when it cannot write.",
		Remedy:  "on that machine: df -h",
	})
	s.checkServerCertificates(m.Server, status.GetVitals())
	archives := status.GetArchives()
	if archives == nil {
		return
	}
	impact := timeSentence("The newest is from ", "There is none.", archives.GetCompletedAt())
	every := archives.GetEvery().AsDuration()
	if s.Now.Sub(archives.GetCompletedAt().AsTime()) <= 2*every {
		s.ended(archivesKey, "Snapshot archives of "+what+" work again", impact)
	} else {
		uptime := s.Now.Sub(s.State.Node(m.Server.ID).GetBootedAt().AsTime())
		s.add(&Problem{
			Key:      archivesKey,
			Kind:     ArchivesLate,
			Subject:  subject,
			Title:    "Snapshot archives of " + what + " are late",
			Detail:   strings.TrimSuffix("due every "+amount.Span(every)+": "+archives.GetError(), ": "),
			Impact:   impact,
			Remedy:   "waypoint operator members",
			advice:   advise(inspect).withCommand(m.Name, serverLogCommand),
			Hold:     SlowGrace,
			expected: archives.GetError() == "" && uptime < SlowGrace,
		})
	}
}

// filesystem tells whether a server and a runner report the same disk.
type filesystem struct {
	machine string
	size    uint64 // GiB
}

// checkDisks checks the disks of a server or a runner, which what names. The template has the prefix of the keys, the
// subject, the impact and the remedy.
func (s *scan) checkDisks(what, machine string, disks []*runnerpb.Disk, template Problem) {
	for _, d := range disks {
		p := template
		// A path has slashes of its own, so two slashes keep its key from being the prefix of another key.
		p.Key += d.GetPath() + "//"
		share := 100 * float64(d.GetUsed()) / (float64(d.GetUsed()) + float64(d.GetFree()))
		p.Detail = fmt.Sprintf("%s is %.0f%% full, with %s free", d.GetPath(), share, amount.Bytes(d.GetFree()))
		switch {
		case share >= diskFull:
			disk := filesystem{machine, (d.GetUsed() + d.GetFree()) >> 30}
			p.Kind = DiskFull
			p.advice = adviseMakingRoom(machine)
			p.Title = "A disk of " + what + " is nearly full"
			p.Cause = s.causeAmong(s.fullDisks[disk])
			p.Hold = Grace
			s.add(&p)
			s.fullDisks[disk] = p.Key
		case share < diskFine:
			s.ended(p.Key, "The disk of "+what+" has room again", p.Detail+".")
		default:
			s.unknown(p.Key)
		}
	}
}

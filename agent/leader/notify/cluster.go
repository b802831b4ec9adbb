package notify

import (
	"context"
	"fmt"
	"strings"
	"time"

	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/nodepb"
	"waypoint/api/notifypb"
	"waypoint/api/runnerpb"
	"waypoint/internal/amount"
	"waypoint/internal/task"
)

const (
	vitalsEvery   = 30 * time.Second
	vitalsTimeout = 3 * time.Second
	// A disk is nearly full from diskFull percent on, and fine again below diskFine percent.
	diskFull = 90
	diskFine = 85
)

// vitals holds the last answers of the nodes.
type vitals struct {
	asked   time.Time
	answers map[string]*nodepb.StatusResponse // by node ID; nil for a node that has not answered
}

func (w *watcher) up(m *clusterpb.Member) bool { return m.GetSelf() || w.Answers(m.GetNode().GetId()) }

func (w *watcher) askVitals(ctx context.Context) {
	if w.Now().Sub(w.vitals.asked) < vitalsEvery {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, vitalsTimeout)
	defer cancel()
	members := w.Members()
	answers := make([]*nodepb.StatusResponse, len(members))
	var asking task.WaitGroup
	for i, m := range members {
		if w.up(m) {
			// An error is ignored: the alerts about a node that does not answer stay as they are.
			asking.Go(func() { answers[i], _ = w.Status(ctx, m.GetNode().GetId()) })
		}
	}
	asking.Wait()
	w.vitals = vitals{asked: w.Now(), answers: map[string]*nodepb.StatusResponse{}}
	for i, m := range members {
		w.vitals.answers[m.GetNode().GetId()] = answers[i]
	}
}

func (s *scan) checkServers() {
	members := s.Members()
	var voters, up int
	var lost []string
	hold := slowGrace // It stays slowGrace if all missing servers were drained, as for an upgrade.
	for _, m := range members {
		if m.GetSuffrage() != "voter" {
			continue
		}
		voters++
		if s.up(m) {
			up++
			continue
		}
		lost = append(lost, m.GetNode().GetName())
		if m.GetNode().GetDrainedAt() == nil {
			hold = grace
		}
	}
	impact := fmt.Sprintf("%d of %s are up, so the cluster works.", up, amount.Count(voters, "voting server"))
	for _, m := range members {
		s.checkServer(m, impact)
		s.checkVitals(m.GetNode())
	}
	key := keyOf(notifypb.TypeQuorum, "cluster")
	quorum := voters/2 + 1
	if up > quorum {
		s.reportHealthy(key, "The cluster can lose a server again", impact)
	} else if voters > 1 {
		detail := "two voting servers tolerate no failure: add a third"
		if len(lost) > 0 {
			detail = "no contact with " + strings.Join(lost, ", ")
		}
		s.reportSymptom(ofServers(lost...), hold, &notifypb.Event{
			Key:    key,
			Title:  "The cluster loses its quorum if one more server fails",
			Detail: detail,
			Next:   "waypoint operator members",
			Impact: impact + " Without a quorum apps keep running, but nothing can be changed, " +
				"and no more messages are sent.",
		})
	}
}

func (s *scan) checkServer(m *clusterpb.Member, impact string) {
	node := m.GetNode()
	key := keyOf(notifypb.TypeServer, node.GetId())
	what := "Server " + node.GetName()
	if s.up(m) {
		s.reportHealthy(key, what+" is back", impact)
		return
	}
	hold := grace
	if node.GetDrainedAt() != nil {
		hold = slowGrace
	}
	s.reportSymptom(ofServers(node.GetName()), hold, &notifypb.Event{
		Key:    key,
		Title:  what + " is lost",
		Detail: "it does not answer the leader at " + node.GetAddr(),
		Impact: impact,
		Next:   "waypoint operator members",
	})
}

// checkVitals checks what only a node itself knows: its disks, its certificates and its archives.
func (s *scan) checkVitals(node *clusterpb.Node) {
	status := s.vitals.answers[node.GetId()]
	what := "server " + node.GetName()
	disksKey := keyOf(notifypb.TypeDisk, "server", node.GetId())
	archivesKey := keyOf(notifypb.TypeBackup, "archives", node.GetId())
	if status.GetVitals() == nil {
		s.reportUnknown(disksKey)
		s.reportUnknown(archivesKey)
		s.reportUnknown(keyOf(notifypb.TypeExpiry, "server", node.GetId()))
		return
	}
	s.checkDisks(disksKey, what, status.GetVitals().GetDisks(), "The server stops when it cannot write.", "df -h")
	s.checkServerCertificates(node, status.GetVitals())
	archives := status.GetArchives()
	if archives == nil {
		return
	}
	impact := timeSentence("The newest is from ", "There is none.", archives.GetCompletedAt())
	every := archives.GetEvery().AsDuration()
	if s.now.Sub(archives.GetCompletedAt().AsTime()) <= 2*every {
		s.reportHealthy(archivesKey, "Snapshot archives of "+what+" work again", impact)
	} else {
		s.reportProblem(slowGrace, &notifypb.Event{
			Key:    archivesKey,
			Title:  "Snapshot archives of " + what + " are late",
			Detail: strings.TrimSuffix("due every "+amount.Span(every)+": "+archives.GetError(), ": "),
			Impact: impact,
			Next:   "waypoint operator members",
		})
	}
}

// checkDisks checks the disks of a server or a machine, which what names. Risk says what happens when a disk
// is full, and next is the command to run then.
func (s *scan) checkDisks(keyPrefix, what string, disks []*runnerpb.Disk, risk, next string) {
	for _, d := range disks {
		// A path has slashes of its own, so two slashes keep its key from being the prefix of another key.
		key := keyPrefix + d.GetPath() + "//"
		share := 100 * float64(d.GetUsed()) / (float64(d.GetUsed()) + float64(d.GetFree()))
		free := fmt.Sprintf("%s is %.0f%% full, with %s free", d.GetPath(), share, amount.Bytes(d.GetFree()))
		switch {
		case share >= diskFull:
			s.reportProblem(grace, &notifypb.Event{
				Key:    key,
				Title:  "A disk of " + what + " is nearly full",
				Detail: free,
				Impact: "It still works. " + risk,
				Next:   "on that machine: " + next,
			})
		case share < diskFine:
			s.reportHealthy(key, "The disk of "+what+" has room again", free+".")
		default:
			s.reportUnknown(key)
		}
	}
}

// runnersByHost returns one runner for each host of runner agents: an attached runner if the host has one, and
// otherwise the runner that has changed last.
func (s *scan) runnersByHost() map[string]*runnerpb.Runner {
	byHost := map[string]*runnerpb.Runner{}
	for _, r := range s.tx.Runners() {
		if r.GetLocal() || s.tx.Revoked(s.tx.Token(r.GetTokenId())) {
			continue
		}
		chosen := byHost[r.GetHost()]
		if chosen.GetState() == runnerpb.State_STATE_ATTACHED {
			continue
		}
		newer := r.GetChangedAt().AsTime().After(chosen.GetChangedAt().AsTime())
		if newer || r.GetState() == runnerpb.State_STATE_ATTACHED {
			byHost[r.GetHost()] = r
		}
	}
	return byHost
}

// checkRunners checks the hosts of runner agents. A runner that is stopped says goodbye, and does not count as lost.
func (s *scan) checkRunners() {
	runners := s.runnersByHost()
	connected := 0
	for _, r := range runners {
		if r.GetState() == runnerpb.State_STATE_ATTACHED {
			connected++
		}
	}
	impact := "Runners are connected on " + amount.Count(connected, "machine") + "."
	for host, r := range runners {
		key := keyOf(notifypb.TypeRunner, host)
		if r.GetState() == runnerpb.State_STATE_ATTACHED {
			s.reportHealthy(key, "The runner on "+host+" is back", impact)
		} else {
			s.reportSymptom(ofHost(host), grace, &notifypb.Event{
				Key:    key,
				Title:  "The runner on " + host + " is lost",
				Detail: "its connection ended without a goodbye",
				Since:  r.GetChangedAt(),
				Impact: impact + " Jobs that need this one wait.",
				Next:   "waypoint runner list -all",
			})
		}
	}
	// The rows of lost runners are pruned after a while, so their alerts stay as long as their tokens are valid.
	for _, t := range s.tx.Tokens() {
		if t.GetKind() == authpb.TokenKind_TOKEN_KIND_RUNNER && t.GetRevokedAt() == nil {
			s.reportUnknown(keyOf(notifypb.TypeRunner, t.GetHost()))
			s.reportUnknown(keyOf(notifypb.TypeDisk, "runner", t.GetHost()))
		}
	}
	for _, status := range s.vitals.answers {
		for _, r := range status.GetVitals().GetRunners() {
			keyPrefix := keyOf(notifypb.TypeDisk, "runner", r.GetHost())
			const risk = "Builds, volumes and databases fail when it is full."
			s.checkDisks(keyPrefix, "machine "+r.GetHost(), r.GetDisks(), risk, "df -h; docker system df")
		}
	}
}

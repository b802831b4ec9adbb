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
	// A disk is nearly full from this share on, and fine again below the other, in percent.
	diskFull, diskFine = 90, 85
)

// vitals are the last answers of the nodes.
type vitals struct {
	asked   time.Time
	answers map[string]*nodepb.StatusResponse // by ID; nil: none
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
			asking.Go(func() { answers[i], _ = w.Status(ctx, m.GetNode().GetId()) }) // without one, its alerts stay as they are
		}
	}
	asking.Wait()
	w.vitals = vitals{w.Now(), map[string]*nodepb.StatusResponse{}}
	for i, m := range members {
		w.vitals.answers[m.GetNode().GetId()] = answers[i]
	}
}

func (s *scan) checkServers() {
	members := s.Members()
	var voters, up int
	var lost []string
	hold := slowGrace // while only servers are missing that were drained for an upgrade
	for _, m := range members {
		switch {
		case m.GetSuffrage() != "voter":
			continue
		case s.up(m):
			up++
		case m.GetNode().GetDrainedAt() == nil:
			hold = grace
			fallthrough
		default:
			lost = append(lost, m.GetNode().GetName())
		}
		voters++
	}
	impact := fmt.Sprintf("%d of %s are up, so the cluster works.", up, amount.Count(voters, "voting server"))
	for _, m := range members {
		s.checkServer(m, impact)
		s.checkVitals(m.GetNode())
	}
	key := keyOf(notifypb.TypeQuorum, "cluster")
	if spare := up - (voters/2 + 1); spare > 0 {
		s.fine(key, "The cluster can lose a server again", impact)
	} else if voters > 1 {
		detail := "two voting servers tolerate no failure: add a third"
		if len(lost) > 0 {
			detail = "no contact with " + strings.Join(lost, ", ")
		}
		s.bad(hold, &notifypb.Event{
			Key: key, Title: "The cluster loses its quorum if one more server fails", Detail: detail, Next: "waypoint operator members",
			Impact: impact + " Without a quorum apps keep running, but nothing can be changed, and no more messages are sent.",
		})
	}
}

func (s *scan) checkServer(m *clusterpb.Member, impact string) {
	node, hold := m.GetNode(), grace
	key, what := keyOf(notifypb.TypeServer, node.GetId()), "Server "+node.GetName()
	if s.up(m) {
		s.fine(key, what+" is back", impact)
		return
	}
	if node.GetDrainedAt() != nil {
		hold = slowGrace
	}
	s.bad(hold, &notifypb.Event{
		Key: key, Title: what + " is lost", Detail: "it does not answer the leader at " + node.GetAddr(), Impact: impact, Next: "waypoint operator members",
	})
}

// checkVitals looks at what only a node itself knows.
func (s *scan) checkVitals(node *clusterpb.Node) {
	status, what := s.vitals.answers[node.GetId()], "server "+node.GetName()
	disks, archives := keyOf(notifypb.TypeDisk, "server", node.GetId()), keyOf(notifypb.TypeBackup, "archives", node.GetId())
	if status.GetVitals() == nil {
		s.unknown(disks)
		s.unknown(archives)
		s.unknown(keyOf(notifypb.TypeExpiry, "server", node.GetId()))
		return
	}
	s.checkDisks(disks, what, status.GetVitals().GetDisks(), "The server stops when it cannot write.", "df -h")
	s.checkServerCertificates(node, status.GetVitals())
	a := status.GetArchives()
	if a == nil {
		return
	}
	impact := last("The newest is from ", "There is none.", a.GetCompletedAt())
	if every := a.GetEvery().AsDuration(); s.now.Sub(a.GetCompletedAt().AsTime()) <= 2*every {
		s.fine(archives, "Snapshot archives of "+what+" work again", impact)
	} else {
		s.bad(slowGrace, &notifypb.Event{
			Key: archives, Title: "Snapshot archives of " + what + " are late", Detail: strings.TrimSuffix("due every "+amount.Span(every)+": "+a.GetError(), ": "),
			Impact: impact, Next: "waypoint operator members",
		})
	}
}

func (s *scan) checkDisks(prefix, what string, disks []*runnerpb.Disk, risk, next string) {
	for _, d := range disks {
		key, share := prefix+d.GetPath()+"//", 100*float64(d.GetUsed())/(float64(d.GetUsed())+float64(d.GetFree()))
		free := fmt.Sprintf("%s is %.0f%% full, with %s free", d.GetPath(), share, amount.Bytes(d.GetFree()))
		switch {
		case share >= diskFull:
			s.bad(grace, &notifypb.Event{
				Key: key, Title: "A disk of " + what + " is nearly full", Detail: free, Impact: "It still works. " + risk, Next: "on that machine: " + next,
			})
		case share < diskFine:
			s.fine(key, "The disk of "+what+" has room again", free+".")
		default:
			s.unknown(key)
		}
	}
}

// checkRunners looks at the hosts of runner agents. One that is stopped says goodbye and is not lost.
func (s *scan) checkRunners() {
	newest := map[string]*runnerpb.Runner{} // by host, an attached one if there is any
	for _, r := range s.tx.Runners() {
		if other := newest[r.GetHost()]; !r.GetLocal() && !s.tx.Revoked(s.tx.Token(r.GetTokenId())) && other.GetState() != runnerpb.State_STATE_ATTACHED &&
			(r.GetState() == runnerpb.State_STATE_ATTACHED || r.GetChangedAt().AsTime().After(other.GetChangedAt().AsTime())) {
			newest[r.GetHost()] = r
		}
	}
	connected := 0
	for _, r := range newest {
		if r.GetState() == runnerpb.State_STATE_ATTACHED {
			connected++
		}
	}
	impact := "Runners are connected on " + amount.Count(connected, "machine") + "."
	for host, r := range newest {
		if key := keyOf(notifypb.TypeRunner, host); r.GetState() == runnerpb.State_STATE_ATTACHED {
			s.fine(key, "The runner on "+host+" is back", impact)
		} else {
			s.bad(grace, &notifypb.Event{
				Key: key, Title: "The runner on " + host + " is lost", Detail: "its connection ended without a goodbye", Since: r.GetChangedAt(),
				Impact: impact + " Jobs that need this one wait.", Next: "waypoint runner list -all",
			})
		}
	}
	for _, t := range s.tx.Tokens() { // the rows of lost runners are pruned
		if t.GetKind() == authpb.TokenKind_TOKEN_KIND_RUNNER && t.GetRevokedAt() == nil {
			s.unknown(keyOf(notifypb.TypeRunner, t.GetHost()))
			s.unknown(keyOf(notifypb.TypeDisk, "runner", t.GetHost()))
		}
	}
	for _, status := range s.vitals.answers {
		for _, r := range status.GetVitals().GetRunners() {
			s.checkDisks(keyOf(notifypb.TypeDisk, "runner", r.GetHost()), "machine "+r.GetHost(), r.GetDisks(), "Builds, volumes and databases fail when it is full.", "df -h; docker system df")
		}
	}
}

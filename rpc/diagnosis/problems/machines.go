package problems

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/notifypb"
	"waypoint/api/runnerpb"
	"waypoint/fsm/state"
	"waypoint/internal/amount"
	"waypoint/internal/shorten"
	"waypoint/rpc/diagnosis/inventory"
)

// The kinds of problems of machines that are on.
const (
	MachineUnhealthy Kind = "machine-unhealthy"
	StoreUnhealthy   Kind = "store-unhealthy"
	RunnerLost       Kind = "runner-lost"
)

// vitalsAge is more than the age that the vitals of a server reach.
const vitalsAge = 20 * time.Second

func unhealthyKey(machine string) string { return keyOf(notifypb.TypeServer, "machine", machine) }

func storeKey(machine string) string { return keyOf(notifypb.TypeDisk, "store", machine) }

func runnerKey(host string) string { return keyOf(notifypb.TypeRunner, host) }

// OfMachine says what is wrong with the parts of a machine, in words that can follow its name.
func OfMachine(c *inventory.Cluster, m *inventory.Machine) []string { return faults(c, m, nil) }

// faults is OfMachine without what the problems that were found, by their keys, say already.
func faults(c *inventory.Cluster, m *inventory.Machine, found map[string]*Problem) (all []string) {
	switch {
	case m.Server == nil && m.Row.GetServer() != "":
		all = append(all, fmt.Sprintf("its server %s is not a member of the cluster", m.Row.GetServer()))
	case m.Server == nil, found[serverKey(m.Server.ID)] != nil:
	case !m.Server.Responds:
		all = append(all, "its server does not respond")
	case !m.Server.Voter && !m.Server.StandsBy:
		all = append(all, "its server has no vote yet")
	}
	shouldHaveRunner := m.Row != nil || m.Runner != nil
	switch {
	case m.Runner != nil && found[runnerKey(m.Runner.Host)] != nil:
	case shouldHaveRunner && !m.RunnerConnected():
		all = append(all, "its runner is not connected")
	case m.SwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_NONE:
		all = append(all, "its Docker engine is not in the swarm")
	}
	silence := c.Now.Sub(m.Row.GetReportedAt().AsTime())
	switch {
	case m.Row == nil:
	case m.Row.GetFacts() == nil:
		all = append(all, "its machine service has never reported")
	case silence > inventory.FactsLifetime:
		all = append(all, "its machine service has not reported for "+amount.Span(silence))
	case m.Connected() && !m.Up():
		all = append(all, "its machine service does not respond to the leader")
	case m.Row.GetFacts().GetProblem() != "":
		all = append(all, m.Row.GetFacts().GetProblem())
	}
	if problem := c.StoreProblem(m); problem != "" && found[storeKey(m.Name)] == nil {
		all = append(all, problem)
	}
	if strays := m.Row.GetFacts().GetStore().GetStrays(); len(strays) > 0 {
		all = append(all, "it keeps the files of volumes that the servers do not know in "+strings.Join(strays, ", "))
	}
	return all
}

func (s *scan) checkMachines() {
	s.checkCPUs()
	for _, m := range s.cluster.Machines {
		s.checkNetwork(m)
		s.checkStore(m)
		s.checkReserve(m)
		s.checkSecurityUpdates(m)
		s.checkEndOfLife(m)
		key := unhealthyKey(m.Name)
		if s.absence(m.Name) != "" {
			s.unknown(key)
			s.unknown(drainedKey(m.Name))
			continue
		}
		s.ended(drainedKey(m.Name), "Machine "+m.Name+" has its work back", "")
		isSilent := s.isSilent(m)
		if len(OfMachine(s.cluster, m)) == 0 && !isSilent {
			s.ended(key, "Machine "+m.Name+" is fine again", "")
			continue
		}
		all := faults(s.cluster, m, s.byKey)
		if isSilent {
			all = append(all, "its machine service is not connected")
		}
		if len(all) == 0 {
			s.unknown(key)
			continue
		}
		p := &Problem{
			Key:     key,
			Kind:    MachineUnhealthy,
			Subject: named("machine", m.Name),
			Title:   "Machine " + m.Name + " needs attention",
			Detail:  strings.Join(all, "; "),
			Remedy:  "waypoint machine list",
			advice:  advise(inspect),
			Hold:    SlowGrace,
		}
		if job := s.failedSwarmJob(m); job != nil {
			p.Detail += "; " + shorten.Line(job.GetError(), maxError)
			p.Remedy = "waypoint job watch " + job.GetId()
			p.advice = advise(inspect).about(named("job", job.GetId()))
		}
		if isSilent {
			p.Impact = "Writes to its volumes are neither copied nor confirmed."
			p.Remedy = "on that machine: systemctl status waypoint-machine"
			p.advice = advise().withCommand(m.Name, machineStatusCommand)
			p.Hold = Grace
		}
		s.add(p)
	}
}

// failedSwarmJob returns the job that says why a machine's engine is not in the swarm, or nil.
func (s *scan) failedSwarmJob(m *inventory.Machine) *jobpb.Job {
	if !m.RunnerConnected() || m.SwarmRole() != runnerpb.SwarmRole_SWARM_ROLE_NONE {
		return nil
	}
	for _, job := range s.State.Jobs(state.JobFilter{Limit: jobsChecked}) {
		isOwn := s.State.Runner(job.GetRunnerId()).GetHost() == m.Name
		if !isOwn || job.GetSpec().GetOperation() != jobpb.Operation_OPERATION_SWARM || !state.JobEnded(job) {
			continue
		}
		if job.GetState() == jobpb.State_STATE_FAILED {
			return job
		}
		break
	}
	return nil
}

// isSilent reports whether no server hears from the service of a machine. The age of its report shows that much later.
func (s *scan) isSilent(m *inventory.Machine) bool {
	mayHear := func(server *clusterpb.Member) bool {
		silent := s.Vitals[server.GetNode().GetId()].GetVitals().GetSilentMachines()
		return server.Responds() && !slices.Contains(silent, m.Name)
	}
	hasJustReported := s.Now.Sub(m.Row.GetReportedAt().AsTime()) < vitalsAge
	return len(s.Vitals) > 0 && !hasJustReported && !slices.ContainsFunc(s.Servers, mayHear)
}

func (s *scan) checkStore(m *inventory.Machine) {
	what := "The volume storage on " + m.Name
	problem := state.StoreProblem(m.Row.GetFacts().GetStore())
	if problem == "" {
		s.ended(storeKey(m.Name), what+" is fine again", "")
		return
	}
	s.add(&Problem{
		Key:     storeKey(m.Name),
		Kind:    StoreUnhealthy,
		Subject: named("machine", m.Name),
		Title:   what + " needs attention",
		Detail:  "the volume storage on " + m.Name + " " + problem,
		Impact:  "When volume storage is full, its apps cannot write and its copies fall behind.",
		Remedy:  state.StoreRemedy,
		advice: advise(inspect).withNote("If it is full, free some disk space, or remove volumes.").
			withCommand(m.Name, diskUsageCommand),
		Hold: Grace,
	})
}

// runnersByHost returns one runner for each host of runner agents: an attached runner if the host has one, and
// otherwise the runner that has changed last.
func (s *scan) runnersByHost() map[string]*runnerpb.Runner {
	byHost := map[string]*runnerpb.Runner{}
	for _, r := range s.State.Runners() {
		if r.GetLocal() || s.State.Revoked(s.State.Token(r.GetTokenId())) {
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
	for _, host := range slices.Sorted(maps.Keys(runners)) {
		r := runners[host]
		key := runnerKey(host)
		if r.GetState() == runnerpb.State_STATE_ATTACHED {
			s.ended(key, "The runner on "+host+" is back", impact)
		} else {
			s.add(&Problem{
				Key:     key,
				Kind:    RunnerLost,
				Subject: s.machineSubject(host),
				Title:   "The runner on " + host + " is lost",
				Detail:  "its connection ended without a goodbye",
				Since:   r.GetChangedAt(),
				Impact:  impact + " Jobs that need this one wait.",
				Remedy:  "waypoint runner list -all",
				advice:  advise().withCommand(s.cluster.NameOf(host), "sudo systemctl status waypoint-runner"),
				Cause:   s.absence(host),
				Hold:    Grace,
			})
		}
	}
	// The rows of lost runners are pruned after a while, so their alerts stay as long as their tokens are valid.
	for _, t := range s.State.Tokens() {
		if t.GetKind() == authpb.TokenKind_TOKEN_KIND_RUNNER && t.GetRevokedAt() == nil {
			s.unknown(runnerKey(t.GetHost()))
			s.unknown(keyOf(notifypb.TypeDisk, "runner", t.GetHost()))
		}
	}
	for _, m := range s.Servers {
		for _, r := range s.Vitals[m.GetNode().GetId()].GetVitals().GetRunners() {
			s.checkDisks("machine "+r.GetHost(), s.cluster.NameOf(r.GetHost()), r.GetDisks(), Problem{
				Key:     keyOf(notifypb.TypeDisk, "runner", r.GetHost()),
				Subject: s.machineSubject(r.GetHost()),
				Impact:  "It still works. Builds, volumes and databases fail when it is full.",
				Remedy:  "on that machine: df -h; docker system df",
			})
		}
	}
}

// machineSubject returns the machine with a host name, or the cluster if the host is none of its machines.
func (s *scan) machineSubject(host string) *deploymentpb.Subject {
	if m := s.cluster.MachineOf(host); m != nil {
		return named("machine", m.Name)
	}
	return named("cluster", "")
}

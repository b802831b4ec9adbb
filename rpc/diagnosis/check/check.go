// Package check says for each machine what pauses, what stops and what is lost if the machine goes off now. With
// five servers, it also says that for each two machines.
//
// It must not know the state or the caller: its decisions are pure functions of a description of the cluster.
package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/machinepb"
	"waypoint/rpc/diagnosis/inventory"
)

// The kinds of findings. Scripts rely on these names.
const (
	ServerQuorum     = "server-quorum"
	ManagerQuorum    = "manager-quorum"
	OnlyRunner       = "only-runner"
	OnlyURLServer    = "only-url-server"
	SingleReplica    = "single-replica"
	ReplicasTogether = "replicas-together"
	OnlyImage        = "only-image"
	FixedServers     = "fixed-servers"
	BoundApp         = "bound-app"
	Volume           = "volume"
	NoCurrentCopy    = "no-current-copy"
	Takeover         = "takeover"
	NoTakeover       = "no-takeover"
	CopyBehind       = "copy-behind"
	CopyDamaged      = "copy-damaged"
	Store            = "store"
	Failover         = "failover"
	SingleMember     = "single-member"
	NoSyncReplica    = "no-sync-replica"
	AsyncReplication = "async-replication"
	FixedDNS         = "fixed-dns"
	Memory           = "memory"
	NoOutsideBackup  = "no-outside-backup"
	BackupProblem    = "backup-problem"
	AlreadyDown      = "already-down"
	Impaired         = "impaired"
	NotChecked       = "not-checked"
)

// maxFindings bounds each list of findings, so that the result of a large cluster fits into one answer.
const maxFindings = 500

// Run checks every machine. In the statuses of machines that are up, it also sets what would become of each workload.
func Run(c *inventory.Cluster, statuses ...*machinepb.Status) *machinepb.CheckResponse {
	k := &checker{Cluster: c, result: &machinepb.CheckResponse{}, byName: map[string]*machinepb.Check{}}
	for _, m := range c.Machines {
		check := &machinepb.Check{Machine: m.Name}
		k.byName[m.Name] = check
		k.result.Machines = append(k.result.Machines, check)
	}
	checkImpairments(k)
	k.checkServers()
	k.checkManagers()
	k.checkRunners()
	k.checkURLServers()
	k.checkMemory()
	k.checkApps()
	k.checkStarts()
	for _, db := range c.Databases {
		k.checkDatabase(db)
	}
	for _, volume := range c.Volumes {
		if volume.Copies != nil {
			k.checkCopies(volume)
		} else {
			k.checkVolume(volume)
		}
	}
	k.checkStores()
	k.checkOnlyMachine()
	k.checkUnattended()
	checkPairs(k)
	for _, m := range c.Machines {
		k.checkPauses(k.forecast(m.Name))
	}
	for _, status := range statuses {
		if status.GetUp() {
			k.predict(status)
		}
	}
	k.dropDisposable()
	Conclude(k.result)
	return k.result
}

// checkImpairments keeps the result from being good while a machine is impaired, also if that is only a worker.
func checkImpairments(k *checker) {
	for _, m := range k.where((*inventory.Machine).Impaired) {
		f := outage(Impaired, nil, "machine "+m.Name+" is impaired", `"waypoint status" says why`)
		f.BlocksDrain = false
		k.addGeneral(f)
	}
}

// checkUnattended notes what keeps the cluster from being left alone.
func (k *checker) checkUnattended() {
	if k.Unheard {
		k.addGeneral(note(machinepb.KindNobodyNotified, nil, "nobody would be notified if a site, a backup or a machine failed",
			`add a target with "waypoint notify add -to=URL", and a monitor with "waypoint notify add -heartbeat=URL"`))
	}
	if k.Unpatched {
		k.addGeneral(note(machinepb.KindNoPatchWindow, nil, "nothing updates Docker on the machines, because no window is set",
			"run "+machinepb.SetPatchWindowCommand))
	}
}

// Blockers returns the findings about a machine that even a drain for that reason cannot avoid.
func Blockers(result *machinepb.CheckResponse, machine string, reason machinepb.Drain_Reason) []*machinepb.Finding {
	i := slices.IndexFunc(result.GetMachines(), func(c *machinepb.Check) bool { return c.GetMachine() == machine })
	if i < 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(result.GetMachines()[i].GetFindings()), func(f *machinepb.Finding) bool {
		// An upgrade restarts the server and the runner, but no container, and jobs wait for the runner.
		ofServer := f.GetKind() == ServerQuorum || f.GetKind() == OnlyURLServer
		return !f.GetBlocksDrain() || (reason == machinepb.Drain_REASON_UPGRADE && !ofServer)
	})
}

// checker collects the findings about one cluster.
type checker struct {
	*inventory.Cluster
	result *machinepb.CheckResponse
	byName map[string]*machinepb.Check
}

// add records a finding about a machine. If the host is none of the cluster's machines, the finding becomes a note
// about the cluster, because no machine's failure causes it.
func (k *checker) add(host string, f *machinepb.Finding) {
	if check := k.byName[host]; check != nil {
		check.Findings = append(check.Findings, f)
		return
	}
	f.Effect = machinepb.Finding_EFFECT_NOTE
	f.BlocksDrain = false
	f.Text = fmt.Sprintf("if %s fails, which has no server or runner under that name: %s", host, f.GetText())
	k.addGeneral(f)
}

// addGeneral records a finding that concerns no single machine.
func (k *checker) addGeneral(f *machinepb.Finding) { k.result.Findings = append(k.result.Findings, f) }

// dropDisposable removes the findings about forks and previews, which are meant to be on one machine.
func (k *checker) dropDisposable() {
	isDisposable := func(f *machinepb.Finding) bool {
		return k.Disposable[f.GetApp().GetProject()+"/"+f.GetApp().GetWorkspace()]
	}
	k.result.Findings = slices.DeleteFunc(k.result.Findings, isDisposable)
	for _, check := range k.result.GetMachines() {
		check.Findings = slices.DeleteFunc(check.Findings, isDisposable)
	}
}

// Conclude puts the gravest findings first, and sets the verdicts and the summary. Whoever adds findings calls it again.
func Conclude(result *machinepb.CheckResponse) {
	var stops, loses []string
	interrupts := has(result.GetFindings(), machinepb.Finding_EFFECT_STOPS)
	for _, check := range result.GetMachines() {
		interrupts = interrupts || has(check.GetFindings(), machinepb.Finding_EFFECT_STOPS)
		if hasOutage(check.GetFindings()) {
			stops = append(stops, check.GetMachine())
		}
		if has(check.GetFindings(), machinepb.Finding_EFFECT_LOSES) {
			loses = append(loses, check.GetMachine())
		}
		check.Findings = gravestFirst(check.GetFindings())
	}
	result.Findings = gravestFirst(result.GetFindings())
	var harms []string
	isDown := func(f *machinepb.Finding) bool { return f.GetKind() == AlreadyDown }
	isImpaired := func(f *machinepb.Finding) bool { return f.GetKind() == Impaired }
	if len(stops) > 0 {
		harms = append(harms, "something stops without "+enumerate(stops, "or"))
	} else if slices.ContainsFunc(result.GetFindings(), isImpaired) {
		harms = append(harms, "a machine is impaired already")
	} else if slices.ContainsFunc(result.GetFindings(), isDown) {
		harms = append(harms, "an app is down already")
	} else if hasOutage(result.GetFindings()) {
		harms = append(harms, "an app stops with its machine")
	}
	if len(loses) > 0 {
		harms = append(harms, "data is lost with "+enumerate(loses, "or"))
	}
	result.Survives = len(harms) == 0
	result.Safe = result.GetSurvives() && !interrupts
	result.Summary = "Any one machine can fail safely."
	if !result.GetSurvives() {
		result.Summary = "Not every machine can fail safely: " + strings.Join(harms, ", and ") + "."
	}
	concludePairs(result)
	if result.GetOnlyMachine() {
		concludeOnlyMachine(result)
	}
}

func has(findings []*machinepb.Finding, effect machinepb.Finding_Effect) bool {
	return slices.ContainsFunc(findings, func(f *machinepb.Finding) bool { return f.GetEffect() == effect })
}

func hasOutage(findings []*machinepb.Finding) bool {
	return slices.ContainsFunc(findings, (*machinepb.Finding).IsOutage)
}

// gravestFirst sorts findings, and leaves out the mildest of too many. The findings that block a drain count as the
// gravest, so that a drain is refused however many findings there are.
func gravestFirst(findings []*machinepb.Finding) []*machinepb.Finding {
	rank := func(f *machinepb.Finding) int {
		switch {
		case f.GetBlocksDrain():
			return 0
		case f.IsLoss():
			return 1
		case f.IsOutage():
			return 2
		case f.GetEffect() == machinepb.Finding_EFFECT_STOPS:
			return 3
		}
		return 4
	}
	slices.SortStableFunc(findings, func(a, b *machinepb.Finding) int { return cmp.Compare(rank(a), rank(b)) })
	if len(findings) <= maxFindings {
		return findings
	}
	const kept = maxFindings - 1
	rest := note(NotChecked, nil, "more findings are left out", "resolve those that are listed, and check again")
	return append(findings[:kept], rest)
}

// enumerate joins names as in "a, b or c". It leaves out the end of a long list.
func enumerate(names []string, conjunction string) string {
	const most = 5
	if len(names) > most {
		names = append(slices.Clone(names[:most-1]), fmt.Sprintf("%d others", len(names)-most+1))
	}
	last := len(names) - 1
	if last < 1 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:last], ", ") + " " + conjunction + " " + names[last]
}

func note(kind string, ref *apppb.Ref, text, remedy string) *machinepb.Finding {
	return &machinepb.Finding{Effect: machinepb.Finding_EFFECT_NOTE, Kind: kind, App: ref, Text: text, Remedy: remedy}
}

// outage returns a finding about something that stops, and that a drain cannot move out of the way.
func outage(kind string, ref *apppb.Ref, text, remedy string) *machinepb.Finding {
	f := note(kind, ref, text, remedy)
	f.Effect = machinepb.Finding_EFFECT_STOPS
	f.BlocksDrain = true
	return f
}

// loss returns a finding about data that is lost with its machine. A drained machine keeps its data, so a loss blocks
// no drain.
func loss(kind string, ref *apppb.Ref, text, remedy string) *machinepb.Finding {
	f := note(kind, ref, text, remedy)
	f.Effect = machinepb.Finding_EFFECT_LOSES
	return f
}

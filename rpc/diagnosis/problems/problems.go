// Package problems decides what is wrong with a cluster and with what runs on it. Status, the list of machines, the
// web UI and notifications only present its results.
//
// It must not do I/O, read a clock or remember anything: its results are pure functions of their input.
package problems

import (
	"cmp"
	"math"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/nodepb"
	"waypoint/api/notifypb"
	"waypoint/api/projectpb"
	"waypoint/fsm/state"
	"waypoint/rpc/diagnosis/inventory"
)

// Kind is the stable name of a kind of problems. Each kind is a constant next to the check that finds it.
type Kind string

// The values of Problem.Hold.
const (
	// Grace is for most problems. Restarts and elections take less time.
	Grace = time.Minute
	// SlowGrace is for problems that are expected for a while, or that often end by themselves.
	SlowGrace = 10 * time.Minute
	// Reminder is for what somebody has done on purpose, and may have forgotten.
	Reminder = day
	// Never is for problems that raise no alert.
	Never time.Duration = math.MaxInt64
)

const (
	day = 24 * time.Hour

	warning = deploymentpb.Problem_SEVERITY_WARNING
	failure = deploymentpb.Problem_SEVERITY_FAILURE
	outage  = deploymentpb.Problem_SEVERITY_OUTAGE
)

// Problem is something that needs attention. deploymentpb.Problem describes the fields that both have.
type Problem struct {
	Key      string // begins with the type of its events; alerts are stored by it, so it must never change
	Kind     Kind
	Subject  *deploymentpb.Subject
	Severity deploymentpb.Problem_Severity // default: a warning
	Title    string
	Detail   string
	Impact   string
	Remedy   string
	Cause    string
	Since    *timestamppb.Timestamp
	Hold     time.Duration // how long the problem must last to raise an alert

	advice    advice // is the remedy for programs
	expected  bool   // it is part of normal operation for a while, so it is listed only once it has raised an alert
	adminOnly bool
}

// HarmsSitesOrBackups reports whether visitors meet the problem, or whether it stops backups.
func (p *Problem) HarmsSitesOrBackups() bool {
	return p.Severity == outage || p.Kind == SiteBackupFailing || p.Kind == BackupsFailing || p.Kind == ManifestFailing
}

// Input is what problems are found in.
type Input struct {
	State    *state.Tx // what this view hides has no problems
	Now      time.Time
	Servers  []*clusterpb.Member
	Vitals   map[string]*nodepb.StatusResponse // by node ID; nil for a server that has not answered
	URL      func(host string) string          // returns the URL of an app's host, or ""
	Only     *apppb.Ref                        // selects projects, apps and workspaces; empty fields match all
	Restarts *Restarts                         // nil if the caller does not count them

	// ForAlerts says that the report decides which alerts end, so an open alert is no evidence of its problem.
	ForAlerts bool
}

// Report is the result of Find.
type Report struct {
	Problems []*Problem            // a cause comes before the problems that it explains
	Causes   []*deploymentpb.Cause // the machines that are off or drained, with their consequences
	Ended    []End                 // the problems that are gone, and whose alerts are still open
	Unknown  []string              // the prefixes of the keys of problems that can be neither found nor ruled out

	byKey    map[string]*Problem
	alerts   map[string]*notifypb.Event // the open ones, by key
	warnings map[string][]string        // by AppName
}

// End says that a problem is gone.
type End struct{ Key, Title, Impact string }

// Find looks at everything.
func Find(in Input) *Report {
	s := newScan(in)
	for _, alert := range in.State.Alerts() {
		if e := alert.GetEvent(); !e.GetResolved() {
			s.alerts[e.GetKey()] = e
		}
	}
	s.cluster = inventory.GatherMachines(in.State, in.Servers, in.Now)
	// A check comes after the checks that find the causes of its problems.
	s.checkAbsences()
	s.checkServers()
	s.checkClocks()
	s.checkRunners()
	s.checkMachines()
	s.checkCapacity()
	s.checkPatchRound()
	s.checkPatchWindow()
	s.checkRelease()
	s.checkGrowth()
	s.checkURLCertificates()
	s.checkTokens()
	s.checkOrders()
	s.checkDNSProvider()
	s.checkTargets()
	s.checkHolds()
	s.checkJobs()
	s.checkImages()
	s.checkRepositories()
	s.checkBucket()
	s.checkDatabases()
	s.checkEvictions()
	s.checkVolumes()
	s.checkApps()
	s.checkEphemeralData()
	s.checkIncidents()
	s.checkSites()
	s.checkSchedules()
	s.checkURLs()
	s.checkDomains()
	s.checkPorts()
	s.checkUnconfined()
	s.checkProbation()
	return s.Report
}

// FindWarnings is a faster Find for callers that need only Report.Warnings.
func FindWarnings(in Input) *Report {
	s := newScan(in)
	s.checkVolumes()
	s.checkSchedules()
	s.checkURLs()
	s.checkDomains()
	return s.Report
}

// FindInApps is a faster Find for callers that need only to know how the instances of apps are doing.
func FindInApps(in Input) *Report {
	s := newScan(in)
	s.checkApps()
	return s.Report
}

// Problem returns the problem with a key, or nil.
func (r *Report) Problem(key string) *Problem { return r.byKey[key] }

// Warnings returns the problems of an app's volumes, schedules and URL in the form of AppStatus.warnings.
func (r *Report) Warnings(app *apppb.Ref) []string { return r.warnings[AppName(app)] }

// scan is one look at everything. For each problem that something can have, its checks call add, ended or unknown.
// Without such a call, an alert ends with the message that it no longer applies.
type scan struct {
	Input
	*Report
	cluster   *inventory.Cluster    // only the machines
	projects  []*projectpb.Project  // those that Only selects
	apps      []*apppb.Ref          // likewise
	fullDisks map[filesystem]string // the keys of their problems
	alike     map[string]*sharedFault
}

func newScan(in Input) *scan {
	s := &scan{Input: in, fullDisks: map[filesystem]string{}, alike: map[string]*sharedFault{}, Report: &Report{
		byKey:    map[string]*Problem{},
		alerts:   map[string]*notifypb.Event{},
		warnings: map[string][]string{},
	}}
	for _, project := range in.State.Projects() {
		if !s.selects(&apppb.Ref{Project: project.GetName()}) {
			continue
		}
		s.projects = append(s.projects, project)
		for _, counters := range in.State.ProjectCounters(project.GetName()) {
			if s.selects(counters.GetApp()) {
				s.apps = append(s.apps, counters.GetApp())
			}
		}
	}
	return s
}

// selects reports whether Only concerns a project, a workspace or an app.
func (s *scan) selects(ref *apppb.Ref) bool {
	fits := func(a, b string) bool { return a == "" || b == "" || a == b }
	return fits(s.Only.GetProject(), ref.GetProject()) && fits(s.Only.GetApp(), ref.GetApp()) &&
		fits(s.Only.GetWorkspace(), ref.GetWorkspace())
}

// add records a problem, unless its key is taken. Its cause becomes at least as severe, because it is shown instead.
func (s *scan) add(p *Problem) {
	if s.byKey[p.Key] != nil {
		return
	}
	p.Severity = max(p.Severity, warning)
	ref := p.Subject.GetApp()
	if s.State.IsTest(ref.GetProject(), ref.GetWorkspace()) {
		return // The result of the test is a problem of the workspace that it tests.
	}
	if s.isPartOfUpdate(p) {
		s.unknown(p.Key)
		return
	}
	if s.State.IsDisposable(ref.GetProject(), ref.GetWorkspace()) {
		p.Severity = min(p.Severity, failure) // No visitor depends on a preview or a fork.
	}
	if cause := s.byKey[p.Cause]; cause != nil && !p.expected {
		cause.Severity = max(cause.Severity, p.Severity)
	}
	s.byKey[p.Key] = p
	s.Problems = append(s.Problems, p)
}

// causeAmong returns a value for Problem.Cause: the first key whose problem was found, or the cause of that problem.
func (s *scan) causeAmong(keys ...string) string {
	for _, key := range keys {
		if p := s.byKey[key]; p != nil {
			return cmp.Or(p.Cause, key)
		}
	}
	return ""
}

// ended records that a problem is absent, with the words for the end of its alert.
func (s *scan) ended(key, title, impact string) {
	if s.isOpen(key) {
		s.Ended = append(s.Ended, End{key, title, impact})
	}
}

// unknown leaves the alerts whose keys begin with prefix as they are.
func (s *scan) unknown(prefix string) { s.Unknown = append(s.Unknown, prefix) }

// isOpen reports whether targets were told of a problem, and not yet of its end.
func (r *Report) isOpen(key string) bool { return r.alerts[key] != nil }

func (s *scan) warn(app *apppb.Ref, text string) {
	name := AppName(app)
	s.warnings[name] = append(s.warnings[name], text)
}

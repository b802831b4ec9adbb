//go:build hosts

package hosts

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"waypoint/api/clusterpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/historypb"
	"waypoint/test/harness"
	"waypoint/test/must"
)

const (
	// neighborPause is the longest pause that an offender may cause in another project.
	neighborPause = 5 * time.Second
	// aftermath is how long an offender goes on after its problem has appeared.
	aftermath = 5 * time.Second
)

// offenderProject takes the name of the project and its app, the argument of testdata/offender/offend, the machine,
// and the volumes. It sets no limit.
const offenderProject = `project = %[1]q
app %[1]q {
  build {
    use "docker" {}
  }
  deploy {
    use "docker" {
      command   = ["sh", "/offend", %[2]q]
      placement = ["name == %[3]s"]
      volumes   = [%[4]s]
    }
  }
}
`

// offender is an app that takes too much of something.
type offender struct {
	title, app, takes string
	// resource and setting are patterns for what the problem must name beside the app.
	resource, setting string
}

// neighborhood is a cluster with the projects that must not notice an offender.
type neighborhood struct {
	machine string // it has the offender, the leader, an instance of the guestbook, and the volume of the site "near"
	table   *tabwriter.Writer
	// These must stay. They are from before the first offender, by project.
	backups, logLines map[string]string
}

// TestNeighborsCarryOn measures the figures of docs/reference/performance.md, and fails if one misses its target.
func TestNeighborsCarryOn(t *testing.T) {
	l := StartCapped(t, Ready, Caps{Memory: "3G", Tasks: 8000, Disk: "4G"})
	l.Init()
	l.Deploy()
	deployNotes(l, "near", "", "")
	deployNotes(l, "far", "", "")
	testNeighbors(l)
}

func testNeighbors(l *Lab) {
	var table strings.Builder
	n := neighborhood{machine: rolesNow(l)["leader"], table: tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)}
	moveTo(l, "near", n.machine)
	if far := awaitVolumes(l, "far", isWhole); far.GetWriter() == n.machine {
		moveTo(l, "far", far.GetConfirmers()[0])
	}
	n.backups, n.logLines = map[string]string{}, map[string]string{}
	for _, project := range []string{"near", "far"} {
		n.backups[project] = backUpOnMachines(l, project)
		n.logLines[project] = oldestLogLine(l, project)
	}
	fmt.Fprintln(n.table, "offender\tnamed after\trequests\tfailed\tpause: no volume\tvolume there\tvolume elsewhere")
	for _, o := range []offender{
		{"a leak", "leaker", "memory", `memory`, `resources`},
		{"a flood of processes", "forker", "processes", `processes`, `pids_limit`},
		{"a busy loop", "spinner", "cpu", `CPU`, `resources`},
		{"a greedy build", "compiler", "build", `was killed.*memory`, `fewer jobs`},
		{"a volume that fills", "hoarder", "disk", `Volume data of hoarder is full`, `size`},
	} {
		subtest(l, o.title, func(l *Lab) { n.endure(l, o) })
	}
	must.NoError(l.t, n.table.Flush())
	l.t.Logf("the target is no failed request, and pauses of at most %s:\n%s", neighborPause, &table)
}

// endure visits the neighbors while an offender runs, and adds a row to the table.
func (n neighborhood) endure(l *Lab, o offender) {
	near, far := notesAt(l, "near", urlOf("near")), notesAt(l, "far", urlOf("far"))
	// Each write costs a round on three machines. More of them would leave the offender little of the shared CPUs.
	near.pause, far.pause = time.Second, time.Second
	before := rolesNow(l)
	verify := visitAll(l, near, far)
	stop := l.Visit()

	began := time.Now()
	var problem string
	if o.takes == "build" {
		problem = o.build(l, n.machine)
	} else {
		upIn(l, o.app, o.files(l, n.machine))
		defer l.Waypoint("destroy", "-project="+o.app, approve)
		problem = o.awaitProblem(l)
	}
	namedAfter := time.Since(began).Round(time.Second)
	l.t.Logf("the user reads: %s", problem)
	must.NoError(l.t, harness.Pause(l.t.Context(), aftermath))
	count := stop()
	verify()

	if !o.isNamedIn(problem) {
		l.t.Errorf("no problem names the app %s, %q and %q", o.app, o.resource, o.setting)
	}
	if after := rolesNow(l); !maps.Equal(before, after) {
		l.t.Errorf("the roles have changed from %v to %v", before, after)
	}
	n.wantLogsAndBackups(l)
	count.WantNoLoss(l.t)
	near.wantNoFailure(l)
	far.wantNoFailure(l)
	failed := count.FailedReads + count.FailedWrites + len(near.failures) + len(far.failures)
	pause := max(count.Pause, near.longestPause(), far.longestPause())
	if failed > 0 || pause > neighborPause {
		l.t.Errorf("the neighbors have failed %d requests, and paused for %s", failed, pause)
	}
	requests := failed + count.Reads + count.Writes + len(near.confirmed) + len(far.confirmed)
	fmt.Fprintf(n.table, "%s\t%s\t%d\t%d\t%.1fs\t%.1fs\t%.1fs\n", o.title, namedAfter, requests, failed,
		count.Pause.Seconds(), near.longestPause().Seconds(), far.longestPause().Seconds())
}

// backUpOnMachines returns the ID of a new backup of a project, in a cluster without a bucket.
func backUpOnMachines(l *Lab, project string) string {
	l.Waypoint("backup", "now", "-project="+project)
	return backupsOf(l, project)[0].GetId()
}

// backupsOf returns the backups of a project, beginning with the newest one.
func backupsOf(l *Lab, project string) []*historypb.Backup {
	var list historypb.Listing
	readJSON(l, &list, "backup", "list", "-project="+project)
	return list.GetBackups()
}

// logOf returns all lines of a project's log, with their times.
func logOf(l *Lab, project string) string {
	lines, err := Output(l.Laptop("waypoint", "logs", "-project="+project, "-since=1d", "-json"))
	must.NoError(l.t, err)
	return lines
}

func oldestLogLine(l *Lab, project string) string {
	line, _, _ := strings.Cut(logOf(l, project), "\n")
	if line == "" {
		l.t.Fatalf("project %s has logged nothing", project)
	}
	return line
}

func (n neighborhood) wantLogsAndBackups(l *Lab) {
	for project, id := range n.backups {
		isKept := func(b *historypb.Backup) bool { return b.GetId() == id && b.GetOnMachines() }
		if !slices.ContainsFunc(backupsOf(l, project), isKept) {
			l.t.Errorf("project %s has lost its backup %s", project, id)
		}
		if !strings.Contains(logOf(l, project), n.logLines[project]) {
			l.t.Errorf("project %s has lost the log line %s", project, n.logLines[project])
		}
	}
}

func (o offender) files(l *Lab, machine string) map[string]string {
	var volumes string
	if o.takes == "disk" {
		volumes = `"data:/data"`
	}
	files := filesOf(l, "testdata/offender")
	files["waypoint.hcl"] = fmt.Sprintf(offenderProject, o.app, o.takes, machine, volumes)
	return files
}

// build runs a build that must fail, and returns what the command prints.
func (o offender) build(l *Lab, machine string) string {
	files := o.files(l, machine)
	files["Dockerfile"] += "RUN sh /offend build\n"
	printed, err := upCommand(l, o.app, files, "-host="+machine).CombinedOutput()
	if err == nil {
		l.t.Error("a build has got more memory than its machine has")
	}
	return string(printed)
}

// awaitProblem returns the text of the problem that names the offender, or of all problems if none does in time.
func (o offender) awaitProblem(l *Lab) string {
	var texts []string
	for began := time.Now(); time.Since(began) < recovery; {
		must.NoError(l.t, harness.Pause(l.t.Context(), time.Second))
		var status deploymentpb.StatusResponse
		readJSON(l, &status, "status", "-project="+o.app)
		texts = nil
		for _, p := range status.GetProblems() {
			text := p.GetTitle() + ": " + p.GetDetail() + ": " + p.GetRemedy()
			if o.isNamedIn(text) {
				return text
			}
			texts = append(texts, text)
		}
	}
	l.t.Errorf("the offender has no problem after %s", recovery)
	return strings.Join(texts, "\n")
}

func (o offender) isNamedIn(text string) bool {
	has := func(pattern string) bool { return regexp.MustCompile(pattern).MatchString(text) }
	return has(o.app) && has(o.resource) && has(o.setting)
}

// rolesNow says which machines lead and write. The term and the generations also show a role that has left and returned.
func rolesNow(l *Lab) map[string]string {
	var raft clusterpb.RaftPeersResponse
	readJSON(l, &raft, "operator", "raft", "list-peers")
	roles := map[string]string{"term": fmt.Sprint(raft.GetTerm()), "primary": onlyMachineWith(l, "db", "primary")}
	for _, peer := range raft.GetPeers() {
		if peer.GetLeader() {
			roles["leader"] = peer.GetName()
		}
	}
	for _, project := range []string{"near", "far"} {
		v := awaitVolumes(l, project, isWhole)
		roles[project] = fmt.Sprintf("%s in generation %d", v.GetWriter(), v.GetGeneration())
	}
	return roles
}

// readJSON runs waypoint with -json. The command may fail if it prints its answer, as it does to tell of problems.
func readJSON(l *Lab, answer proto.Message, args ...string) {
	l.t.Helper()
	command := append([]string{"waypoint"}, args...)
	printed, failure := Output(l.Laptop(append(command, "-json")...))
	if err := protojson.Unmarshal([]byte(printed), answer); err != nil {
		l.t.Fatalf("%v: %v, after %v", command, err, failure)
	}
}

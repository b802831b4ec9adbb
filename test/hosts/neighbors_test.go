//go:build hosts

package hosts

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"waypoint/api/clusterpb"
	"waypoint/api/deploymentpb"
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

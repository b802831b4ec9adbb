//go:build hosts

package hosts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"waypoint/api/copiespb"
	"waypoint/api/volumepb"
	"waypoint/test/must"
)

// recovery is how long a cluster may take to be whole again. The tests of promised times have limits of their own.
const recovery = 3 * time.Minute

const wordpressExample = "../../examples/wordpress"

// notesProject takes the name of the project and its app, the lines of the volume's block, and more blocks of the app.
const notesProject = `project = %[1]q
volume "data" {
  %[2]s
}
app %[1]q {
  build {
    use "docker" {}
  }
  deploy {
    use "docker" {
      volumes = ["data:/data"]
    }
  }
  %[3]s
}
`

// site is a deployed project, with the ledger of its visitors.
type site struct {
	*Ledger
	project string
	pause   time.Duration    // between two writes of a visitor
	check   func(*Lab) error // of the database's files
}

func urlOf(app string) string { return "http://" + app + "." + Domain + "/" }

// upIn runs "waypoint up" in the folder of a project, after it has written these files there.
func upIn(l *Lab, project string, files map[string]string, flags ...string) string {
	l.t.Helper()
	return l.show(upCommand(l, project, files, flags...))
}

// upCommand is like upIn, but returns the command instead of running it.
func upCommand(l *Lab, project string, files map[string]string, flags ...string) *exec.Cmd {
	l.t.Helper()
	dir := writeProject(l, project, files)
	return l.Laptop(append([]string{"env", "--chdir=" + dir, "waypoint", "up"}, flags...)...)
}

// writeProject writes files to a folder in the laptop's home, and returns its path.
func writeProject(l *Lab, folder string, files map[string]string) string {
	l.t.Helper()
	dir := filepath.Join(l.Home(), folder)
	for name, content := range files {
		path := filepath.Join(dir, name)
		must.NoError(l.t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)))
	}
	return dir
}

// askJSON runs a command of Waypoint with -json, which must succeed, and reads its answer.
func askJSON(l *Lab, answer proto.Message, args ...string) error {
	printed, err := Output(l.Laptop(slices.Concat([]string{"waypoint"}, args, []string{"-json"})...))
	if err != nil {
		return err
	}
	return protojson.Unmarshal([]byte(printed), answer)
}

// filesOf returns the files in a folder by their names.
func filesOf(l *Lab, folder string) map[string]string {
	entries, err := os.ReadDir(folder)
	must.NoError(l.t, err)
	files := map[string]string{}
	for _, entry := range entries {
		content, err := os.ReadFile(filepath.Join(folder, entry.Name()))
		must.NoError(l.t, err)
		files[entry.Name()] = string(content)
	}
	return files
}

// cached returns the path of a file that the script "setup" has made.
func cached(name string) string {
	return filepath.Join(cmp.Or(os.Getenv("WAYPOINT_TEST_CACHE"), "/var/cache/waypoint-test"), "hosts", name)
}

// importImage gives machine a an image with the files of a cached archive, and with a command in JSON.
func importImage(l *Lab, archive, image, command string) {
	l.t.Helper()
	files, err := os.Open(cached(archive))
	if err != nil {
		l.t.Fatalf("run test/hosts/setup with micromamba in PATH, and try again: %v", err)
	}
	defer files.Close()
	const script = `docker import --change='ENV PATH=/usr/local/bin:/usr/bin' --change='CMD %s' - %s`
	load := l.Machine("a").Command(fmt.Sprintf(script, command, image))
	load.Stdin = files
	_, err = Output(load)
	must.NoError(l.t, err)
}

// deployWordPress deploys an ordinary Compose file, and installs the site as its owner would.
func deployWordPress(l *Lab) *site {
	l.t.Helper()
	upIn(l, "wordpress", filesOf(l, wordpressExample))
	var app *wordpress
	l.Until(time.Minute, func() (err error) {
		app, err = installWordPress(l.t.Context(), newClient(l.Dial), urlOf("wordpress"))
		return err
	})
	return &site{Ledger: NewLedger(app, l.Dial), project: "wordpress", pause: 2 * time.Second, check: checkMariaDB}
}

// checkMariaDB runs CHECK TABLE for the 12 tables of WordPress.
func checkMariaDB(l *Lab) error {
	return l.wantOutput(`^(wordpress\.wp_\w+ +OK\s*){12}$`, "exec", "-project=wordpress", "-app=db", "--",
		"mariadb-check", "--user=root", "--password=example-root-password", "--check", "--extended", "wordpress")
}

// deployNotes deploys the app on SQLite as a project of its own. See notesProject for the blocks.
func deployNotes(l *Lab, project, volume, blocks string, flags ...string) *site {
	l.t.Helper()
	files := filesOf(l, "testdata/notes")
	files["waypoint.hcl"] = fmt.Sprintf(notesProject, project, volume, blocks)
	upIn(l, project, files, flags...)
	return notesAt(l, project, urlOf(project))
}

// notesAt waits until the app on SQLite answers at a URL.
func notesAt(l *Lab, project, url string) *site {
	l.t.Helper()
	check := func(l *Lab) error {
		result, err := l.Get(url + "?check")
		if err == nil && result != "ok" {
			err = fmt.Errorf("the integrity check of SQLite says: %s", result)
		}
		return err
	}
	l.Until(time.Minute, func() error { return check(l) })
	return &site{Ledger: NewLedger(notes(url), l.Dial), project: project, pause: 2 * pace, check: check}
}

// visitAll starts a visitor of each site at each machine, and returns when they have written. The function that it
// returns waits for some more writes, ends the visits, and checks all that the sites have ever confirmed.
func visitAll(l *Lab, sites ...*site) (verify func()) {
	l.t.Helper()
	var addrs []string
	for _, m := range l.Machines {
		addrs = append(addrs, m.Addr)
	}
	var stops []func()
	for _, s := range sites {
		stop := s.Start(l.t.Context(), s.pause, addrs...)
		l.t.Cleanup(stop)
		stops = append(stops, stop)
	}
	awaitWrites(l, sites...)
	return func() {
		l.t.Helper()
		awaitWrites(l, sites...)
		for i, s := range sites {
			stops[i]()
			s.wantAll(l)
		}
	}
}

// awaitWrites waits until each site has confirmed some new writes. It returns how long the slowest took for the first.
func awaitWrites(l *Lab, sites ...*site) (slowest time.Duration) {
	l.t.Helper()
	since := time.Now()
	for _, s := range sites {
		first, err := s.Await(l.t.Context(), 4, since, recovery)
		must.NoError(l.t, err)
		slowest = max(slowest, first.Sub(since))
	}
	return slowest
}

// wantAll fails the test unless a site has all that it has confirmed, in a database without damage.
func (s *site) wantAll(l *Lab) {
	l.t.Helper()
	confirmed, err := s.Verify(l.t.Context())
	must.NoError(l.t, err)
	must.NoError(l.t, s.check(l))
	l.t.Logf("%s has all of %d confirmed writes; %d requests have failed so far", s.project, confirmed, len(s.failures))
}

// volumesOf returns the rows of a project's volumes, or of all projects' for "". They must all have copies.
func volumesOf(l *Lab, project string) (rows []*copiespb.Volume, err error) {
	list := []string{"env", "--chdir=/", "waypoint", "volume", "list", "-json"}
	if project != "" {
		list = append(list, "-project="+project)
	}
	printed, err := Output(l.Laptop(list...))
	if err != nil {
		return nil, err
	}
	var answer volumepb.ListResponse
	if err := protojson.Unmarshal([]byte(printed), &answer); err != nil {
		return nil, err
	}
	for _, v := range answer.GetVolumes() {
		if v.GetCopies() != nil {
			rows = append(rows, v.GetCopies())
		}
	}
	if len(rows) == 0 || len(rows) != len(answer.GetVolumes()) {
		return nil, fmt.Errorf("project %s must have only volumes with copies: %s", project, printed)
	}
	return rows, nil
}

// awaitVolumes waits until all volumes of a project meet a condition, and returns the first one.
func awaitVolumes(l *Lab, project string, condition func(*copiespb.Volume) bool) (first *copiespb.Volume) {
	l.t.Helper()
	l.Until(recovery, func() error {
		rows, err := volumesOf(l, project)
		if err != nil {
			return err
		}
		for _, v := range rows {
			if !condition(v) {
				return fmt.Errorf("the volume is %v", v)
			}
		}
		first = rows[0]
		return nil
	})
	return first
}

// isWhole reports whether a volume is in use, and both of its copies could take over.
func isWhole(v *copiespb.Volume) bool {
	return v.GetPhase() == copiespb.Volume_PHASE_ACTIVE && len(v.GetConfirmers()) == 2 && len(v.GetDeposed()) == 0
}

// moveTo makes a machine the writer of a project's volumes, unless it is.
func moveTo(l *Lab, project, machine string) {
	l.t.Helper()
	if v := awaitVolumes(l, project, isWhole); v.GetWriter() != machine {
		l.Waypoint("volume", "move", "-project="+project, "-to="+machine, approve, v.GetName())
	}
	awaitVolumes(l, project, func(v *copiespb.Volume) bool { return isWhole(v) && v.GetWriter() == machine })
}

// namedStep is a subtest that builds on those before it.
type namedStep struct {
	name string
	run  func(*Lab)
}

// runSteps stops at the first step that fails, because the later ones would only find the same damage.
func runSteps(l *Lab, steps []namedStep) {
	for _, step := range steps {
		if !subtest(l, step.name, step.run) {
			return
		}
	}
}

// subtest runs a test in a lab that it shares with others. After a failure it logs the state of the volumes.
func subtest(l *Lab, name string, test func(*Lab)) bool {
	return l.t.Run(name, func(t *testing.T) {
		own := l.forTest(t)
		defer func() {
			if t.Failed() {
				logVolumes(own)
			}
		}()
		test(own)
	})
}

// logVolumes logs what the cluster and the machines say about volumes and their apps.
func logVolumes(l *Lab) {
	const ofCluster = `cd /; waypoint volume list -json; waypoint status; waypoint job list
		for id in $(waypoint job list -json | grep -oP '"id": *"\K\w+' | head -3); do waypoint job watch "$id"; done`
	const ofMachine = `journalctl --quiet --no-hostname --output=short-precise --lines=60 --unit=waypoint-machine
		docker service ls --quiet | xargs --no-run-if-empty docker service ps --no-trunc \
			--format='{{printf "%.40s" .Name}} {{.Node}} {{.CurrentState}} {{.Error}}'`
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Minute)
	defer cancel()
	printed, _ := l.command(ctx, "laptop", "timeout", "20", "sh", "-c", ofCluster).CombinedOutput() // It shows errors.
	l.t.Logf("the cluster:\n%s", printed)
	for _, m := range l.Machines {
		printed, _ := l.command(ctx, "run", m.Name, ofMachine).CombinedOutput()
		l.t.Logf("machine %s:\n%s", m.Name, strings.TrimSpace(string(printed)))
	}
}

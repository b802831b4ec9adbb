//go:build linux

package restore

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"waypoint/api/bucketpb"
	"waypoint/api/databasepb"
	"waypoint/api/workspacepb"
	"waypoint/command/machine/restore"
	"waypoint/database"
	"waypoint/internal/bucket/recovery"
	"waypoint/internal/bucket/trash"
	"waypoint/internal/wait"
	"waypoint/runner/plugin/image"
	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/s3"
)

// The folder of a release has the archive bucketArchive, with the other files.
const (
	releasesDir   = "../released/testdata"
	bucketArchive = "bucket.tar.gz"

	objectsDir   = "objects"           // all that the bucket had
	recoveryFile = "waypoint.recovery" // as "waypoint backup setup" wrote it
	tokenFile    = "admin.token"
	settingsFile = "settings.txt" // what showSettings printed in the app
)

// showSettings prints a generated secret, a value of "waypoint config set", and the URL of the database.
const showSettings = `echo "$KEY $GREETING $DATABASE_URL"`

// TestBucketsOfReleasesAreRestored restores a lost cluster from each release's bucket and recovery file. From
// release 0.5 on, only the journal has the file with the second color.
func TestBucketsOfReleasesAreRestored(t *testing.T) {
	if release := os.Getenv(recordEnv); release != "" {
		record(t, release)
		return
	}
	archives, err := filepath.Glob(filepath.Join(releasesDir, "*", bucketArchive))
	if len(archives) == 0 {
		t.Fatalf("no release has a bucket: %v", err)
	}
	for _, archive := range archives {
		t.Run(filepath.Base(filepath.Dir(archive)), func(t *testing.T) { restoreBucket(t, archive) })
	}
}

// unpack fills a store with the bucket of a release. It returns the directory with the other files of the archive.
func (s shop) unpack(archive string, store *s3.Store) string {
	dir := s.TempDir()
	harness.Prints(s, exec.Command("tar", "-xzf", archive, "-C", dir), 0, "")
	store.Fill(s, os.DirFS(filepath.Join(dir, objectsDir)))
	pointTo(s.T, store, filepath.Join(dir, recoveryFile))
	return dir
}

// restoreCluster takes the steps of "waypoint machine init -restore", except that it sets up no machine with ssh. The time
// may be zero.
func (s shop) restoreCluster(dir string, at time.Time) {
	s.startRestoredServer(dir, at)
	s.Cleanup(func() { emptyEngine(s.T) })
	s.provideDatabaseImage()
	providePrograms(s.T)
	s.startDaemon("runner", "agent")
	s.restoreSite()
}

func restoreBucket(t *testing.T, archive string) {
	s := newShop(t, binDir)
	store := s.startStore()
	dir := s.unpack(archive, store)
	wantTrashRead(t, store, dir)
	s.restoreCluster(dir, time.Time{})
	s.onlyFiles = s.savedDatabase() == nil

	s.wantData("released", "amber", "blue")
	if got, want := s.shell(showSettings), read(t, dir, settingsFile); got != want {
		t.Errorf("the app has the settings %q, want %q", got, want)
	}
	s.paint("coral")
	s.wantData("released", "amber", "blue", "coral")
}

// wantTrashRead checks that this build finds each object in the trash, which buckets have from release 0.6 on. It asks no
// cluster, because a cluster would let those old objects expire.
func wantTrashRead(t *testing.T, store *s3.Store, dir string) {
	folders, err := filepath.Glob(filepath.Join(dir, objectsDir, "*", "trash"))
	must.NoError(t, err)
	for _, folder := range folders {
		var stored, found int
		must.NoError(t, filepath.WalkDir(folder, func(_ string, entry fs.DirEntry, err error) error {
			if err == nil && !entry.IsDir() {
				stored++
			}
			return err
		}))

		place := bucketpb.Place{Folder: filepath.Base(filepath.Dir(folder))}
		for _, err := range (trash.Trash{Client: store.Client(t)}).Entries(t.Context(), place) {
			must.NoError(t, err)
			found++
		}
		if found != stored {
			t.Errorf("the trash has %d entries, want %d", found, stored)
		}
	}
}

func read(t *testing.T, dir, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, name))
	must.NoError(t, err)
	return string(text)
}

// pointTo edits a recovery file as a user does who has only a copy of the bucket.
func pointTo(t *testing.T, store *s3.Store, path string) {
	text, err := os.ReadFile(path)
	must.NoError(t, err)
	var fields map[string]any
	must.NoError(t, json.Unmarshal(text, &fields))
	fields["endpoint"], fields["ca"] = store.Endpoint, store.CA
	text, err = json.Marshal(fields)
	must.NoError(t, err)
	must.NoError(t, os.WriteFile(path, text, 0o600))
}

// startRestoredServer starts a server with the state that the recovery file in a directory leads to.
func (s shop) startRestoredServer(dir string, at time.Time) {
	file, err := recovery.Read(filepath.Join(dir, recoveryFile))
	must.NoError(s, err)
	bucket, err := restore.Open(s.Context(), file, at)
	must.NoError(s, err)
	backup, err := bucket.Load(s.Context(), restore.Options{})
	must.NoError(s, err)
	defer backup.Close()
	if problems := backup.Check(s.Context()); len(problems) > 0 {
		s.Fatal(problems)
	}
	state, err := backup.Rebuild()
	must.NoError(s, err)
	if state.SitesByArch[runtime.GOARCH] == nil {
		s.Skipf("the backup is for another CPU: %v", state.SitesByArch)
	}
	var flags []string
	for flag, content := range map[string]io.Reader{"restore": state.Archive, "keyring": state.Keyring} {
		data, err := io.ReadAll(content)
		must.NoError(s, err)
		path := filepath.Join(dir, flag)
		must.NoError(s, os.WriteFile(path, data, 0o600))
		flags = append(flags, "-"+flag+"="+path)
	}
	s.cluster.NodeArgs = func(int) []string { return flags }
	must.NoError(s, harness.StartStored(s.Context(), s.cluster, state.CAs[0], read(s.T, dir, tokenFile)))
}

// databaseDockerfile takes the base image, the directories of a member, and the paths of Waypoint's programs.
const databaseDockerfile = `FROM %s
RUN install -d -m 1777 -o postgres %s
COPY waypoint-entrypoint %s
COPY waypoint-member %s
USER postgres
WORKDIR /tmp
STOPSIGNAL SIGTERM
ENTRYPOINT ["%[3]s"]
`

// savedDatabase returns the database as the backups describe it, or nil if they have none.
func (s shop) savedDatabase() *databasepb.Spec {
	var list workspacepb.ListBackupsResponse
	must.NoError(s, s.cluster.Query(s.Context(), &list, "backup", "list", "-project=shop"))
	return list.GetCheckpoints()[0].Database("db").GetRecord().GetSpec()
}

// provideDatabaseImage builds the image of the database under the name that the backup has for it. That image is too
// large for the repository, so the backup has left it out.
func (s shop) provideDatabaseImage() {
	spec := s.savedDatabase()
	if spec == nil {
		return
	}
	base := spec.GetBaseImage()
	if _, err := os.Stat("/usr/lib/postgresql/" + strings.TrimPrefix(base, "postgres:")); err != nil {
		s.Skipf("the backup needs %s: %v", base, err)
	}
	dockerd.NeedImage(s, dockerd.Image(base))
	dirs := strings.Join([]string{database.ConfigDir, database.DataDir, database.BackupsDir}, " ")
	dir := s.TempDir()
	for _, program := range []string{"waypoint-entrypoint", "waypoint-member"} {
		must.NoError(s, os.Link(filepath.Join(binDir, program), filepath.Join(dir, program)))
	}
	dockerfile := fmt.Sprintf(databaseDockerfile, base, dirs, image.EntrypointPath, database.SupervisorPath)
	must.NoError(s, os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(dockerfile), 0o600))
	dockerd.Docker(s, "build", "--quiet", "--tag="+spec.GetImage(), dir)
}

// providePrograms fills the volume "programs", which the app has in place of programs in its image.
func providePrograms(t *testing.T) {
	dockerd.Docker(t, "run", "--rm", "--network=none", "--volume=programs:/bin", "busybox", "true")
}

func (s shop) restoreSite() {
	admin, err := s.cluster.Dial(0)
	must.NoError(s, err)
	defer admin.Close()
	ctx, cancel := context.WithTimeout(s.Context(), wait.Scaled(3*patience))
	defer cancel()
	cluster := restore.Cluster{Conn: admin.Conn(), Progress: func(site, text string) { s.Logf("%s: %s", site, text) }}
	sites, err := cluster.RestoreSites(ctx)
	must.NoError(s, err)
	if len(sites) != 1 {
		s.Fatalf("the backup has %d sites, want 1", len(sites))
	}
	if site := sites[0]; site.State != restore.Restored {
		s.run("job", "watch", site.JobID)
		s.Fatalf("the site is %s: %s", site.State, site.Problem)
	}
}

// emptyEngine removes what the project has in the engine, because the bucket of the next release has the same project.
// The runner has been killed in the restored cluster's first backup, whose containers may just be removing themselves.
func emptyEngine(t *testing.T) {
	const script = `ours="--quiet --filter=label=waypoint.project=shop"
		docker ps --all $ours | xargs --no-run-if-empty docker rm --force
		for volume in $(docker volume ls $ours); do
			docker ps --all --quiet --filter=volume=$volume | xargs --no-run-if-empty docker rm --force
		done
		docker volume ls $ours | xargs --no-run-if-empty docker volume rm
		docker network ls $ours | xargs --no-run-if-empty docker network rm`
	must.NoError(t, harness.Until(context.WithoutCancel(t.Context()), patience, func() error {
		if printed, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
			return fmt.Errorf("empty the engine: %w: %s", err, printed)
		}
		return nil
	}))
}

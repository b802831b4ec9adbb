//go:build linux

package restore

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"

	"waypoint/command/machine/restore"
	"waypoint/internal/bucket/recovery"
	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/s3"
)

// recordEnv names a new release, such as "0.4", whose bucket is to be written.
const recordEnv = "WAYPOINT_TEST_RECORD"

// record lets the programs of a release back up a site, and packs the bucket into the release's folder.
//
// The bucket must be small. So the app's image has no programs, and the image of restic is left out. So is the database,
// because in a swarm, which the journal needs, its image always reaches the bucket. The second color is only in the journal,
// and the trash has the objects of an earlier backup.
func record(t *testing.T, release string) {
	programs, err := exec.CommandContext(t.Context(), "../../scripts/build-released", release).Output()
	must.NoError(t, err)
	isolate(t)
	dockerd.Need(t)
	refuseLargeImages := proxyEngine(t)
	s := startMachineOf(t, strings.TrimSpace(string(programs)))
	providePrograms(t)
	s.onlyFiles = true
	withDatabase := fmt.Sprintf(projectFile, dockerd.PostgresMajor(), `external_volumes = ["programs:/bin:ro"]`)
	s.write("waypoint.hcl", regexp.MustCompile(`(?s)database "db".*?\n}\n`).ReplaceAllString(withDatabase, ""))
	s.run("init")
	s.run("config", "set", "GREETING=hello")
	s.up("scratch", "released")
	s.createData()

	s.paint("amber")

	refuseLargeImages()
	store := s.startStore()
	written := s.setUpBucket(store)
	backUp := func() string {
		return harness.Prints(t, s.command("backup", "now"), 1, "its newest backup lacks an image")
	}
	beforeBackups := s.now()
	backUp()
	discard := s.command("backup", "undelete", "-auto-approve", "-remove-added", beforeBackups)
	harness.Prints(t, discard, 1, "added objects to the trash") // It fails, because that backup has lost its objects.
	harness.Prints(t, s.command("backup", "trash"), 0, "uploads")
	s.run("backup", "forget", "-auto-approve", "-gone")

	newest := s.find(savedID+` .*, with 1 image`, backUp())
	s.awaitJournal()
	s.paint("blue")
	s.awaitJournal()
	s.wantData("released", "amber", "blue")
	awaitManifest(t, written, newest)

	dir := t.TempDir()
	must.NoError(t, os.Rename(written, filepath.Join(dir, recoveryFile)))
	must.NoError(t, os.WriteFile(filepath.Join(dir, tokenFile), []byte(s.cluster.Token), 0o600))
	must.NoError(t, os.WriteFile(filepath.Join(dir, settingsFile), []byte(s.shell(showSettings)), 0o600))
	store.SetReachable(false)
	download(t, store, filepath.Join(dir, objectsDir))
	archive := filepath.Join(releasesDir, release, bucketArchive)
	harness.Prints(t, exec.Command("tar", "--sort=name", "--numeric-owner", "-czf", archive, "-C", dir, "."), 0, "")
}

// proxyEngine puts a proxy into DOCKER_HOST. After a call of the returned function, it exports only the app's image.
func proxyEngine(t *testing.T) (refuseLargeImages func()) {
	socket := strings.TrimPrefix(os.Getenv("DOCKER_HOST"), "unix://")
	engine := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "docker" },
		Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", socket)
		}},
	}
	var allowed atomic.Pointer[string]
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		only := allowed.Load()
		if only != nil && strings.HasSuffix(r.URL.Path, "/images/get") && imageID(r.URL.Query().Get("names")) != *only {
			http.Error(w, "this image is too large for the repository", http.StatusForbidden)
			return
		}
		engine.ServeHTTP(w, r)
	}))
	must.NoError(t, server.Listener.Close())
	listener, err := net.Listen("unix", socket+"-small")
	must.NoError(t, err)
	server.Listener = listener
	server.Start()
	t.Cleanup(server.Close)
	t.Setenv("DOCKER_HOST", "unix://"+listener.Addr().String())
	return func() {
		app := dockerd.Docker(t, "ps", "--quiet", "--filter=label=waypoint.app=web")
		allowed.Store(new(dockerd.Docker(t, "inspect", "--format={{.Image}}", app)))
	}
}

// imageID returns "" for an image that the engine lacks.
func imageID(name string) string {
	id, _ := exec.Command("docker", "image", "inspect", "--format={{.Id}}", name).Output()
	return strings.TrimSpace(string(id))
}

// awaitManifest waits until the newest state in the bucket has a backup.
func awaitManifest(t *testing.T, recoveryPath, backupID string) {
	file, err := recovery.Read(recoveryPath)
	must.NoError(t, err)
	must.NoError(t, harness.Until(t.Context(), patience, func() error {
		bucket, err := restore.Open(t.Context(), file, time.Time{})
		if err != nil {
			return err
		}
		backup, err := bucket.Load(t.Context(), restore.Options{})
		if err != nil {
			return err
		}
		defer backup.Close()
		if sites := backup.Restore.GetSites(); len(sites) != 1 || sites[0].GetCheckpointId() != backupID {
			return fmt.Errorf("the newest state has the sites %v, want the backup %s", sites, backupID)
		}
		return nil
	}))
}

// download writes each object of the store's bucket to a file below a directory.
func download(t *testing.T, store *s3.Store, dir string) {
	list, err := store.Backend.ListBucket(s3.Bucket, nil, gofakes3.ListBucketPage{})
	must.NoError(t, err)
	for _, item := range list.Contents {
		object, err := store.Backend.GetObject(s3.Bucket, item.Key, nil)
		must.NoError(t, err)
		data, err := io.ReadAll(object.Contents)
		must.NoError(t, err)
		path := filepath.Join(dir, item.Key)
		must.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		must.NoError(t, os.WriteFile(path, data, 0o644))
	}
}

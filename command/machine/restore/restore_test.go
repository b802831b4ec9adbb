package restore

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/nodepb"
	"waypoint/api/projectpb"
	"waypoint/cluster"
	"waypoint/fsm/state"
	"waypoint/internal/bucket"
	"waypoint/internal/bucket/manifest"
	"waypoint/internal/bucket/recovery"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/protocol"
	"waypoint/test/must"
	"waypoint/test/s3"
	"waypoint/test/testcluster"
)

// world is a store, and a cluster of one server that has written its first manifest there.
type world struct {
	*testing.T
	store *s3.Store
	old   *testcluster.Cluster
	file  *recovery.File
}

func newWorld(t *testing.T) *world { return newWorldWith(t, func(*world) {}) }

// newWorldWith prepares the store before the cluster gets it.
func newWorldWith(t *testing.T, prepare func(*world)) *world {
	t.Parallel()
	w := &world{T: t, store: s3.StartInMemory(t, "127.0.0.1:0"), old: &testcluster.Cluster{Dir: t.TempDir()}}
	t.Cleanup(func() { _ = w.old.Stop() })
	prepare(w)
	must.NoError(t, w.old.Start(t.Context(), 1))
	identity, err := bucket.NewIdentity()
	must.NoError(t, err)
	w.file = &recovery.File{
		Store:   &backuppb.Store{Bucket: s3.Bucket, Path: "wp", Endpoint: w.store.Endpoint, Region: s3.Region, Ca: w.store.CA},
		Secrets: &bucketpb.Secrets{AccessKeyId: s3.AccessKeyID, SecretAccessKey: s3.SecretAccessKey, Identity: identity},
	}
	request := &bucketpb.SetupRequest{Store: w.file.Store, Secrets: w.file.Secrets}
	reply, err := bucketpb.NewBucketServiceClient(w.dial(w.old)).Setup(t.Context(), request)
	must.NoError(t, err)
	w.file.Folder = reply.GetSettings().GetFolder()
	w.awaitManifest("the first manifest", func(*state.Tx) bool { return true })
	return w
}

func (w *world) dial(c *testcluster.Cluster) grpc.ClientConnInterface {
	client, err := c.Dial(w.old.Token, c.Addrs()...)
	must.NoError(w, err)
	w.Cleanup(func() { _ = client.Close() })
	return client.Conn()
}

func (w *world) dialOld(ctx context.Context, addr string) (net.Conn, error) {
	if !slices.Contains(w.old.Addrs(), addr) {
		return nil, net.ErrClosed
	}
	return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
}

func (w *world) tryLoad(options Options) (*Backup, error) {
	b, err := Open(w.Context(), w.file, time.Time{})
	if err != nil {
		return nil, err
	}
	return b.Load(w.Context(), options)
}

func (w *world) load(options Options) *Backup {
	b, err := w.tryLoad(options)
	must.NoError(w, err)
	w.Cleanup(b.Close)
	return b
}

func (w *world) awaitManifest(what string, has func(*state.Tx) bool) {
	wait.For(w, time.Minute, what, func() bool {
		b, err := w.tryLoad(Options{})
		if err != nil {
			return false
		}
		defer b.Close()
		return has(b.archived.Store.Read())
	})
}

func (w *world) rotateRootKey() {
	config, addr, err := cluster.LocalCredentials(w.old.Nodes[0].DataDir)
	must.NoError(w, err)
	conn, err := grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(credentials.NewTLS(config)), grpc.WithNoProxy())
	must.NoError(w, err)
	defer conn.Close()
	ctx := metadata.AppendToOutgoingContext(w.Context(), protocol.HeaderRanges, protocol.EncodeRanges(protocol.Current()))
	_, err = nodepb.NewNodeServiceClient(conn).RootKeys(ctx, &nodepb.RootKeysRequest{Replace: true})
	must.NoError(w, err)
	w.awaitManifest("a manifest with the new key", func(tx *state.Tx) bool { return tx.Secret(state.RootKeySecret) != nil })
}

func (w *world) put(name, content string) {
	_, err := w.store.Backend.PutObject(s3.Bucket, name, map[string]string{}, strings.NewReader(content), int64(len(content)), nil)
	must.NoError(w, err)
}

// start runs the first server of a new cluster.
func (w *world) start(b *Backup) (*testcluster.Cluster, Cluster) {
	first, err := b.Rebuild()
	must.NoError(w, err)
	dir := w.TempDir()
	c := &testcluster.Cluster{CA: first.CAs[0], Nodes: []*testcluster.Node{{Name: "n1", DataDir: filepath.Join(dir, "data")}}}
	c.Config.Restore, c.Config.Keyring = filepath.Join(dir, "state"), filepath.Join(dir, "keyring")
	for path, r := range map[string]io.Reader{c.Config.Restore: first.Archive, c.Config.Keyring: first.Keyring} {
		var content bytes.Buffer
		_, err := content.ReadFrom(r)
		must.NoError(w, err)
		must.NoError(w, os.WriteFile(path, content.Bytes(), 0o600))
	}
	must.NoError(w, c.Restart(w.Context(), 0, "", ""))
	w.Cleanup(func() { _ = c.Stop() })
	must.NoError(w, c.Nodes[0].AwaitReady(w.Context()))
	return c, Cluster{Conn: w.dial(c), Progress: func(string, string) {}}
}

// addSites adds two projects with a volume to a saved state: shop with a checkpoint, and blog without one.
func addSites(b *Backup) {
	store := b.archived.Store
	repository := store.Read().Bucket().Repository(bucketpb.Volumes, "shop", "default", "data-1")
	entry := store.Begin()
	for _, name := range []string{"blog", "shop"} {
		state.Put(entry.Command(), &projectpb.Project{Name: name, Volumes: []*deploymentpb.Volume{{Workspace: "default", Name: "data"}}})
	}
	state.Put(entry.Command(), &checkpointpb.Checkpoint{
		Id: ids.New(), Project: "shop", Workspace: "default", TakenAt: timestamppb.Now(), SavedAt: timestamppb.Now(),
		ProjectGeneration: store.Read().Predecessor("shop").NextGeneration(),
		Volumes:           []*checkpointpb.Volume{{Name: "data", BackupId: "ab12", Repository: &checkpointpb.Repository{Store: repository}}},
	})
	entry.Commit(store.Meta().Index+1, store.Meta().Time)
	b.Restore.Sites = store.Read().SitesToRestore()
	for _, site := range b.Restore.Sites {
		site.Problem = Options{}.whyNot(site)
	}
}

func wantText(t *testing.T, got any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(got), part) {
			t.Errorf("%q is not in: %v", part, got)
		}
	}
}

func TestClusterComesBackTwiceWithAFileFromBeforeARotation(t *testing.T) {
	w := newWorld(t)
	w.rotateRootKey()
	running := w.old
	for generation := 1; generation <= 2; generation++ {
		must.NoError(t, running.Stop())
		var restored Cluster
		running, restored = w.start(w.load(Options{}))
		_, err := restored.RestoreSites(t.Context())
		must.NoError(t, err)
		w.awaitManifest("a manifest in the new folder", func(tx *state.Tx) bool {
			return len(tx.Bucket().GetEarlierFolders()) == generation && !tx.Bucket().Restoring()
		})
	}
	if running.CA != w.old.CA {
		t.Error("the clients of the lost cluster do not trust the new one")
	}
}

func TestOnlyATrialRunsBesideTheLivingCluster(t *testing.T) {
	w := newWorld(t)
	wantText(t, w.load(Options{}).Check(t.Context(), w.dialOld), "still runs at "+w.old.Addrs()[0], "-trial")
	b := w.load(Options{Trial: true})
	if problems := b.Check(t.Context(), w.dialOld); len(problems) > 0 {
		t.Fatal(problems)
	}
	servers, trial := w.start(b)
	_, err := trial.RestoreSites(t.Context())
	must.NoError(t, err)
	if is, was := servers.Nodes[0].Info(), w.old.Nodes[0].Info(); is.ClusterID == was.ClusterID || is.CAFingerprint == was.CAFingerprint {
		t.Error("the trial can be taken for the living cluster")
	}
	w.rotateRootKey() // The living cluster goes on writing manifests.
	folders, err := b.bucket.client.Folders(t.Context(), "")
	must.NoError(t, err)
	settings, err := trial.Settings(t.Context())
	if err != nil || !settings.Restoring() || len(folders) != 1 {
		t.Errorf("the trial has %v, and the bucket the folders %v: %v", settings, folders, err)
	}
}

func TestDamageIsNamedAndAnOlderManifestNeedsTheUsersWord(t *testing.T) {
	w := newWorld(t)
	w.rotateRootKey()
	must.NoError(t, w.old.Stop())
	refs := w.load(Options{}).bucket.manifests
	prefix := refs[0].Folder + "/state/" + refs[0].ID
	for _, name := range []string{prefix + ".keyring", prefix + ".snapshot", refs[0].Name()} {
		w.put("wp/"+name, "noise")
		_, err := w.tryLoad(Options{})
		wantText(t, err, name, "-manifest="+refs[1].ID)
	}
	w.load(Options{Manifest: refs[1].ID})
	_, err := w.tryLoad(Options{Manifest: refs[1].ID, Skip: []string{"nosuch"}})
	wantText(t, err, "-skip=nosuch")
}

func TestWrongFileAndMissingObjectsAreNamed(t *testing.T) {
	w := newWorld(t)
	b := w.load(Options{Trial: true})
	addSites(b)
	wantText(t, b.Check(t.Context()), "1 problem", "lacks all objects of volume data", "-skip=shop/default")

	other := proto.CloneOf(w.file.Secrets)
	var err error
	other.Identity, err = bucket.NewIdentity()
	must.NoError(t, err)
	_, err = Open(t.Context(), &recovery.File{Store: w.file.Store, Secrets: other}, time.Time{})
	wantText(t, err, "the recovery file opens none of the backups in s3://backups/wp")
}

func TestRepeatedRestoreWaitsForTheSameJobAndAFailureHoldsUpNothing(t *testing.T) {
	w := newWorld(t)
	must.NoError(t, w.old.Stop())
	b := w.load(Options{})
	addSites(b)
	_, c := w.start(b)
	var jobs []string
	onJob := func(do func(id string)) {
		c.Progress = func(_, text string) {
			if id, found := strings.CutPrefix(text, "restoring in job "); found {
				jobs = append(jobs, id)
				do(id)
			}
		}
	}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	onJob(func(string) { interrupt() })
	sites, err := c.RestoreSites(ctx)
	if err == nil {
		t.Fatalf("the interrupted restore has ended with %+v", sites[1])
	}
	onJob(func(id string) {
		if _, err := jobpb.NewJobServiceClient(c.Conn).Cancel(t.Context(), &jobpb.CancelRequest{Id: id}); err != nil {
			t.Error(err)
		}
	})
	for range 2 {
		sites, err = c.RestoreSites(t.Context())
		must.NoError(t, err)
		wantText(t, sites[0], "blog default omitted", "it has no backup", "-start-empty")
		wantText(t, sites[1], "shop default failed")
	}
	if len(jobs) != 3 || jobs[0] != jobs[1] || jobs[1] == jobs[2] {
		t.Errorf("the three runs had the jobs %v", jobs)
	}
	w.awaitManifest("a manifest that still has both sites", func(tx *state.Tx) bool { return len(tx.SitesToRestore()) == 2 })
}

func TestUserChoosesBetweenTwoClustersThatBothWentOn(t *testing.T) {
	original, restored := manifest.Ref{Folder: "1", ID: "A"}, manifest.Ref{Folder: "2", ID: "B"}
	_, err := choose([]manifest.Ref{restored, original}, "")
	must.NoError(t, err)
	_, err = choose([]manifest.Ref{original, restored}, "")
	wantText(t, err, "-manifest=A", "-manifest=B")
}

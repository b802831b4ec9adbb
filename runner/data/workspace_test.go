package data_test

import (
	"context"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/backuppb"
	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/volumepb"
	"waypoint/database"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/token"
	"waypoint/internal/wait"
	"waypoint/rpc/rpctest"
	"waypoint/runner/data"
	"waypoint/runner/databases"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

// This file gives the workspace of a world its data and its backups, and looks at them.

func (w *world) setUp(do func(context.Context, data.Job) error) {
	must.NoError(w.t, w.runJob(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP}, do))
}

// withDatabase adds the database "db", which has its backups on the machine.
func withDatabase(w *world) {
	id := ids.New()
	w.setUp(func(ctx context.Context, j data.Job) error {
		member := &databasepb.Member{Name: "db-1", Machine: "machine-a", Host: host}
		_, err := databasepb.NewDatabaseServiceClient(j.Conn).ApplyDatabase(ctx, &databasepb.ApplyDatabaseRequest{
			Fence: j.Fence, Id: id, App: workspace("db"), State: databasepb.State_STATE_CREATING,
			Spec: &databasepb.Spec{
				Engine: "postgres", Image: "postgres", Format: "PostgreSQL 17", BackupEvery: durationpb.New(time.Hour),
				Placement: &databasepb.Placement{RunnerHost: host, Members: []*databasepb.Member{member}},
			},
			Secrets: &databasepb.Secrets{EntrypointToken: token.New().Text(ids.New()), LockToken: token.New().Text(ids.New())},
		})
		if err != nil {
			return err
		}
		row := proto.CloneOf(w.Store.Read().Database(id))
		row.Rename = &databasepb.Rename{FirstName: "db", PartnerId: id, Pending: true} // So the next call starts it.
		rpctest.Put(w.Fixture, row)
		err = databases.StartReplaced(ctx, data.Databases(j), "db")
		row = proto.CloneOf(w.Store.Read().Database(id))
		row.Rename = nil
		rpctest.Put(w.Fixture, row)
		return err
	})
	w.engine.mu.Lock()
	defer w.engine.mu.Unlock()
	if w.engine.member(id) == nil {
		w.t.Fatal(w.output())
	}
	w.engine.at(w.engine.member(id), database.DataDir).content = present
}

// withCopies adds the volume "data", which has copies.
func withCopies(w *world) {
	id, _ := rpctest.Copies(w.Fixture)
	for _, job := range w.Store.Read().UnfinishedJobs("shop", "default") {
		finish := &commandpb.JobFinish{Fence: &deploymentpb.Fence{JobId: job.GetId(), Attempt: 1}, State: jobpb.State_STATE_SUCCEEDED}
		w.Do(&commandpb.Command_JobFinish{JobFinish: finish})
	}
	v := proto.CloneOf(w.Store.Read().Copies(id))
	v.Phase = copiespb.Volume_PHASE_ACTIVE
	rpctest.Put(w.Fixture, v)
	w.engine.provide(v.Source(), nil).content = present
}

// withPlainVolume adds the volume "data" as a plain volume.
func withPlainVolume(w *world) {
	record := &deploymentpb.Volume{Workspace: "default", Name: "data", Source: "shop-data", Host: host, Machine: "machine-a", Id: ids.New()}
	project := proto.CloneOf(w.Store.Read().Project("shop"))
	project.Volumes = append(project.Volumes, record)
	rpctest.Put(w.Fixture, project)
	labels := engine.VolumeLabels(plugin.App{Project: "shop", Workspace: "default"})
	labels[engine.LabelVolumeID] = record.GetId()
	w.engine.provide(record.GetSource(), labels).content = present
}

// bucket returns a store that answers.
func (w *world) bucket() *backuppb.Store {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	w.t.Cleanup(server.Close)
	return &backuppb.Store{Endpoint: server.URL, Bucket: "backups", Path: "shop", Region: "here"}
}

func secrets() *backuppb.Store {
	return &backuppb.Store{AccessKeyId: "key-id", SecretAccessKey: "secret-key", Password: "restic-password"}
}

// withBackupBlock gives the volume backups of its own.
func withBackupBlock(w *world) {
	store := w.bucket()
	proto.Merge(store, secrets())
	hour := durationpb.New(time.Hour)
	w.setUp(func(ctx context.Context, j data.Job) error {
		_, err := volumepb.NewVolumeServiceClient(j.Conn).Configure(ctx, &volumepb.ConfigureRequest{
			App: workspace("web"), Fence: j.Fence, Random: ids.New(),
			Schedules: []*volumepb.Schedule{{Volume: "data", Store: store, Every: hour, Keep: hour, Image: "restic"}},
		})
		return err
	})
}

// checkpoint returns a checkpoint of a job, at which all volumes and databases of the workspace had some content.
func (w *world) checkpoint(jobID, content string) *checkpointpb.Checkpoint {
	tx := w.Store.Read()
	c := &checkpointpb.Checkpoint{Id: ids.New(), Project: "shop", Workspace: "default", JobId: jobID, TakenAt: timestamppb.Now()}
	for _, db := range tx.Databases(workspace("db")) {
		c.Databases = append(c.Databases, &checkpointpb.Database{Name: "db", Record: db, Lsn: content})
	}
	if tx.Project("shop").Volume("default", "data") != nil {
		c.Volumes = []*checkpointpb.Volume{{Name: "data"}}
	}
	for _, v := range tx.CopiesEverOfWorkspace("shop", "default") {
		v = proto.CloneOf(v)
		s := &copiespb.Snapshot{Id: ids.New(), Kind: copiespb.Snapshot_KIND_DEPLOYMENT, Round: &copiespb.Round{}, CreatedAt: timestamppb.Now()}
		v.Snapshots = append(v.Snapshots, s)
		rpctest.Put(w.Fixture, v)
		w.snapshots[s.GetId()] = content
		c.Volumes[0].Id, c.Volumes[0].SnapshotId = v.GetId(), s.GetId()
	}
	return c
}

// backup records a saved checkpoint with the wanted content, and returns its ID.
func (w *world) backup() string {
	c := w.checkpoint(ids.New(), wanted)
	c.SavedAt = timestamppb.Now()
	repository := &checkpointpb.Repository{Store: w.bucket(), Sealed: w.seal(secrets(), state.RepositoryAAD(c.GetId()))}
	for _, db := range c.GetDatabases() {
		db.Repository = repository
	}
	for _, v := range c.GetVolumes() {
		v.Repository, v.BackupId, v.ToolImage = repository, wanted, "restic"
	}
	rpctest.Put(w.Fixture, c)
	return c.GetId()
}

// contents returns what an app would find in the workspace's database and volume, without repetitions.
func (w *world) contents() (all []string) {
	w.engine.mu.Lock()
	defer w.engine.mu.Unlock()
	tx := w.Store.Read()
	for _, db := range tx.Databases(workspace("db")) {
		content := "a stopped database"
		if c := w.engine.member(db.GetId()); c != nil && !db.GetRename().GetPending() {
			content = w.engine.at(c, database.DataDir).content
		}
		all = append(all, content)
	}
	if record := tx.Project("shop").Volume("default", "data"); record != nil {
		all = append(all, w.engine.volumes[record.GetSource()].content)
	}
	return slices.Compact(all)
}

// keepers counts the volumes and snapshots that hold some content.
func (w *world) keepers(content string) (count int) {
	w.engine.mu.Lock()
	defer w.engine.mu.Unlock()
	for _, v := range w.engine.volumes {
		if v.content == content {
			count++
		}
	}
	for _, v := range w.Store.Read().CopiesEverOfWorkspace("shop", "default") {
		if slices.ContainsFunc(v.GetSnapshots(), func(s *copiespb.Snapshot) bool { return w.snapshots[s.GetId()] == content }) {
			count++
		}
	}
	return count
}

// leftovers names the databases, containers and volumes that the workspace neither uses nor keeps for its user.
// A killed runner may leave the volume for the earlier files empty, which no later job can tell from kept files.
func (w *world) leftovers(wasKilled bool) (names []string) {
	e := w.engine
	wait.For(w.t, 20*time.Second, "the toolboxes to end with their input", func() bool {
		e.mu.Lock()
		defer e.mu.Unlock()
		return !slices.ContainsFunc(slices.Collect(maps.Values(e.containers)), func(c *fakeContainer) bool { return c.runs() && c.input != nil })
	})
	output := w.output()
	e.mu.Lock()
	defer e.mu.Unlock()
	tx := w.Store.Read()
	for _, db := range tx.Databases(workspace("")) {
		isKept := db.GetRename() != nil && db.GetState() == databasepb.State_STATE_READY
		if db.Name() != "db" && !isKept {
			names = append(names, "database "+db.Name())
		}
	}
	for _, c := range e.containers {
		if tx.Database(c.Labels[engine.LabelDatabase]) == nil && c.Labels["waypoint.toolbox"]+c.Labels[engine.LabelDatabase] != "" {
			names = append(names, "a container of "+c.Image)
		}
	}
	for name, v := range e.volumes {
		switch {
		case name == tx.Project("shop").Volume("default", "data").GetSource():
		case tx.Database(v.Labels[engine.LabelDatabase]) != nil:
		case name == "shop-data" && v.content == present:
		case strings.Contains(name, "-before-") && (v.content != "" || wasKilled || strings.Contains(output, name)):
		default:
			names = append(names, "volume "+name)
		}
	}
	return names
}

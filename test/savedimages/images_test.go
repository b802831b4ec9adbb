package savedimages

import (
	"io"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/google/go-containerregistry/pkg/v1/validate"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/agent/leader/layers"
	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/bucket"
	"waypoint/internal/bucket/audit"
	"waypoint/internal/bucket/blobs"
	"waypoint/internal/ids"
	"waypoint/rpc/rpctest"
	rpcsavedimage "waypoint/rpc/savedimage"
	"waypoint/runner/savedimage"
	"waypoint/test/must"
	"waypoint/test/s3"
)

// world has one job, which at first saves the workspace "default" of the project "shop".
type world struct {
	*rpctest.Fixture
	t      *testing.T
	store  blobs.Store
	jobID  string
	bucket savedimage.Bucket
}

func newWorld(t *testing.T) *world {
	server := s3.StartInMemory(t, "127.0.0.1:0")
	identity, err := bucket.NewIdentity()
	must.NoError(t, err)
	place := &backuppb.Store{Bucket: s3.Bucket, Endpoint: server.Endpoint, Region: s3.Region, Ca: server.CA}
	secrets := &bucketpb.Secrets{AccessKeyId: s3.AccessKeyID, SecretAccessKey: s3.SecretAccessKey, Identity: identity}
	w := &world{Fixture: rpctest.New(t), t: t, store: blobs.Store{Folder: ids.New()}}
	w.store.Client, err = bucket.New(place, secrets, w.store.Folder)
	must.NoError(t, err)
	rpctest.Put(w.Fixture, &bucketpb.Settings{Store: place, Folder: w.store.Folder})

	fence, token := w.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_NOOP})
	w.jobID = fence.GetJobId()
	w.become(jobpb.Operation_OPERATION_WORKSPACE_BACKUP, "default", "")
	service := rpcsavedimage.New(rpcsavedimage.Config{State: w.State(), Client: w.client})
	w.bucket.API = checkpointpb.NewSavedImageServiceClient(w.Serve(service).Dial(token))
	return w
}

func (w *world) client(*state.Tx) (*bucket.Client, error) { return w.store.Client, nil }

// become changes the work of the job.
func (w *world) become(operation jobpb.Operation, workspace, checkpointID string) {
	job := proto.CloneOf(w.Store.Read().Job(w.jobID))
	work := &jobpb.CheckpointWork{Id: checkpointID}
	job.Spec = &jobpb.Spec{Operation: operation, Project: "shop", Workspace: workspace, Checkpoint: work}
	rpctest.Put(w.Fixture, job)
}

// save saves an image under the name "web", and records a checkpoint with it.
func (w *world) save(image v1.Image) *checkpointpb.Checkpoint {
	saved, err := w.bucket.Save(w.t.Context(), "web", image)
	must.NoError(w.t, err)
	c := &checkpointpb.Checkpoint{
		Id: ids.New(), Project: "shop", Workspace: "default", Folder: w.store.Folder,
		ProjectGeneration: w.Store.Read().Predecessor("shop").NextGeneration(),
		TakenAt:           timestamppb.Now(), SavedAt: timestamppb.Now(), Images: []*checkpointpb.Image{saved},
	}
	rpctest.Put(w.Fixture, c)
	return c
}

// read reads all of a checkpoint's image.
func (w *world) read(c *checkpointpb.Checkpoint) error {
	image, err := w.bucket.Open(w.t.Context(), c.GetId(), c.GetImages()[0])
	if err != nil {
		return err
	}
	if err := savedimage.Verify(image); err != nil {
		return err
	}
	return validate.Image(image)
}

func (w *world) finds() bool {
	found, err := w.bucket.API.FindImage(w.t.Context(), &checkpointpb.FindImageRequest{Name: "web"})
	must.NoError(w.t, err)
	return found.GetImage() != nil
}

// countedLayer counts how often it is read.
type countedLayer struct {
	v1.Layer
	digest v1.Hash
	reads  int
}

func (l *countedLayer) Compressed() (io.ReadCloser, error) {
	l.reads++
	return l.Layer.Compressed()
}

func newLayer(t *testing.T) *countedLayer {
	layer, err := random.Layer(300<<10, types.DockerLayer)
	must.NoError(t, err)
	digest, err := layer.Digest()
	must.NoError(t, err)
	return &countedLayer{Layer: layer, digest: digest}
}

func imageWith(t *testing.T, all ...v1.Layer) v1.Image {
	base, err := random.Image(100, 1)
	must.NoError(t, err)
	image, err := mutate.AppendLayers(base, all...)
	must.NoError(t, err)
	return image
}

func TestImagesComeBackWholeAndShareTheirLayers(t *testing.T) {
	w := newWorld(t)
	shared := newLayer(t)
	first := w.save(imageWith(t, shared))
	second := w.save(imageWith(t, shared, newLayer(t)))
	if shared.reads != 1 {
		t.Errorf("the shared layer was sent %d times", shared.reads)
	}
	must.NoError(t, w.read(first))
	must.NoError(t, w.read(second))
}

func TestADamagedLayerIsNamedAndSavedAgain(t *testing.T) {
	w := newWorld(t)
	layer := newLayer(t)
	image := imageWith(t, layer)
	c := w.save(image)
	if !w.finds() {
		t.Fatal("the saved image is not found")
	}
	object := w.store.Folder + "/images/sha256/" + layer.digest.Hex
	must.NoError(t, w.store.Client.Put(t.Context(), object, strings.NewReader(strings.Repeat("x", 400<<10))))

	rpctest.WantError(t, w.read(c), errs.Invalid, object, "damaged")
	rpctest.WantError(t, w.store.Check(t.Context(), c.GetImages()[0]), errs.NotFound, object, "image web")
	// A backup begins with this comparison, and the cluster records what it finds.
	found, err := new(audit.Checker).Check(t.Context(), w.store.Client, w.Store.Read().Bucket(), []*checkpointpb.Checkpoint{c})
	must.NoError(t, err)
	c = proto.CloneOf(c)
	c.Missing = found[c.GetId()]
	rpctest.Put(w.Fixture, c)
	if w.finds() {
		t.Error("an image that lacks a layer counts as saved")
	}
	w.save(image)
	must.NoError(t, w.read(c))
}

func TestDataWithAnotherDigestIsNotStored(t *testing.T) {
	w := newWorld(t)
	digest := newLayer(t).digest
	rpctest.WantError(t, w.store.Put(t.Context(), digest, strings.NewReader("forged")), errs.Invalid, digest.Hex)
	rpctest.WantError(t, w.store.Find(t.Context(), digest, 0), errs.NotFound)
}

func TestAJobReachesOnlyTheImagesOfItsCheckpoint(t *testing.T) {
	w := newWorld(t)
	foreign := newLayer(t)
	own := w.save(imageWith(t))
	other := w.save(imageWith(t, foreign))

	w.become(jobpb.Operation_OPERATION_WORKSPACE_BACKUP, "staging", "")
	rpctest.WantError(t, w.read(own), errs.PermissionDenied)

	w.become(jobpb.Operation_OPERATION_WORKSPACE_RESTORE, "staging", own.GetId())
	must.NoError(t, w.read(own))
	rpctest.WantError(t, w.read(other), errs.PermissionDenied)
	_, err := w.bucket.Open(t.Context(), own.GetId(), other.GetImages()[0])
	rpctest.WantError(t, err, errs.PermissionDenied)
	_, err = w.bucket.Save(t.Context(), "web", imageWith(t))
	rpctest.WantError(t, err, errs.PermissionDenied)
	stream, err := w.bucket.API.GetBlob(t.Context(), &checkpointpb.GetBlobRequest{
		CheckpointId: own.GetId(), ImageDigest: own.GetImages()[0].GetDigest(), Digest: foreign.digest.String(),
	})
	must.NoError(t, err)
	_, err = stream.Recv()
	rpctest.WantError(t, errs.FromStatus(err), errs.NotFound, "has no blob")
}

func TestOnlyUnusedLayersArePrunedAndNeverDuringABackup(t *testing.T) {
	w := newWorld(t)
	shared, unused := newLayer(t), newLayer(t)
	kept := w.save(imageWith(t, shared))
	_, err := w.bucket.Save(t.Context(), "web", imageWith(t, shared, unused))
	must.NoError(t, err)
	pruner := layers.Pruner{Store: w.Store, Client: w.client}

	if isDone, err := pruner.Prune(t.Context()); isDone || err != nil {
		t.Errorf("during a backup, Prune returns %t and %v", isDone, err)
	}
	must.NoError(t, w.store.Find(t.Context(), unused.digest, 0))

	w.become(jobpb.Operation_OPERATION_WORKSPACE_RESTORE, "default", kept.GetId())
	if isDone, err := pruner.Prune(t.Context()); !isDone || err != nil {
		t.Errorf("after the backup, Prune returns %t and %v", isDone, err)
	}
	rpctest.WantError(t, w.store.Find(t.Context(), unused.digest, 0), errs.NotFound)
	must.NoError(t, w.read(kept))
}

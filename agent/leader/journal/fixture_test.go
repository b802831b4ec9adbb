package journal

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/journalpb"
	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
	"waypoint/fsm/state"
	"waypoint/internal/bucket"
	"waypoint/internal/bucket/journal"
	"waypoint/internal/ids"
	rpcjournal "waypoint/rpc/journal"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
	"waypoint/test/s3"
)

// fakeWriter is the machine with the volume. The volume is a text that only grows, a round is its length, and a stream is
// the text between two rounds.
type fakeWriter struct {
	linkpb.LinkServiceClient

	mu      sync.Mutex
	text    string
	oldest  uint64 // earlier rounds are gone
	refusal error
}

func (w *fakeWriter) write(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.text += text
}

func (w *fakeWriter) round() *copiespb.Round {
	return &copiespb.Round{Generation: 1, Sequence: uint64(len(w.text))}
}

func (w *fakeWriter) Journal(_ context.Context, req *linkpb.JournalRequest, _ ...grpc.CallOption) (linkpb.LinkService_JournalClient, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	first := &linkpb.JournalResponse{OneInstant: true}
	all := []*linkpb.JournalResponse{first}
	for _, part := range req.GetParts() {
		parent, round := part.GetParent().GetSequence(), part.GetRound()
		if parent < w.oldest {
			return nil, grpcstatus.Error(codes.NotFound, "the round is gone")
		}
		if round == nil {
			round = w.round()
		}
		first.Rounds = append(first.Rounds, round)
		all = append(all, &linkpb.JournalResponse{Data: []byte(w.text[parent:round.GetSequence()]), End: true})
	}
	return &answers{rest: all}, w.refusal
}

type answers struct {
	grpc.ClientStream
	rest []*linkpb.JournalResponse
}

func (a *answers) Recv() (*linkpb.JournalResponse, error) {
	if len(a.rest) == 0 {
		return nil, io.EOF
	}
	next := a.rest[0]
	a.rest = a.rest[1:]
	return next, nil
}

// shop is a workspace with the volume "data", whose follower the test steps. Each step takes ten seconds.
type shop struct {
	*testing.T
	*rpctest.Fixture
	*follower
	store    *s3.Store
	client   *bucket.Client
	writer   *fakeWriter
	volumeID string
	now      time.Time
	bases    map[string]string // the texts, by the IDs of the backups
}

func newShop(t *testing.T) *shop {
	s := &shop{T: t, Fixture: rpctest.New(t), writer: &fakeWriter{}, now: time.Now().Truncate(time.Second), bases: map[string]string{}}
	s.volumeID, _ = rpctest.Copies(s.Fixture)
	deployed := &deploymentpb.Fence{JobId: s.Store.Read().UnfinishedJobs("shop", "default")[0].GetId(), Attempt: 1}
	s.Do(&commandpb.Command_JobFinish{JobFinish: &commandpb.JobFinish{Fence: deployed, State: jobpb.State_STATE_SUCCEEDED}})
	s.release()
	s.store = s3.StartInMemory(t, "127.0.0.1:0")
	identity, err := bucket.NewIdentity()
	must.NoError(t, err)
	location := &backuppb.Store{Bucket: s3.Bucket, Endpoint: s.store.Endpoint, Region: s3.Region, Ca: s.store.CA}
	s.client, err = bucket.New(location, &bucketpb.Secrets{AccessKeyId: s3.AccessKeyID, SecretAccessKey: s3.SecretAccessKey, Identity: identity}, "f")
	must.NoError(t, err)
	rpctest.Put(s.Fixture, &bucketpb.Settings{Folder: "f", Store: location, CreatedAt: timestamppb.New(s.now)})
	s.changeLeader()
	return s
}

func (s *shop) bucketClient(*state.Tx) (*bucket.Client, error) { return s.client, nil }

// changeLeader replaces the task with one that knows only the cluster's state and the bucket.
func (s *shop) changeLeader() {
	t := New(Config{
		Store:  s.Store,
		Client: s.bucketClient,
		Link:   func(*machinepb.Machine) (linkpb.LinkServiceClient, error) { return s.writer, nil },
		Now:    func() time.Time { return s.now },
		Logger: s.Logger,
	})
	s.follower = newFollower(t, s.Leader(), "f", state.WorkspaceRef{Project: "shop", Workspace: "default"})
	t.followers[s.ref] = s.follower
}

// release lets another deployment serve.
func (s *shop) release() {
	d := proto.CloneOf(s.Store.Read().Deployments(&apppb.Ref{Project: "shop"}, true, 1)[0])
	d.Id = ids.New()
	d.Sequence++
	d.Status = deploymentpb.Status_STATUS_SUCCEEDED
	rpctest.Put(s.Fixture, d)
	rpctest.Put(s.Fixture, &deploymentpb.Release{Id: d.GetId(), App: d.GetApp(), Sequence: d.GetSequence(), DeploymentId: d.GetId(), Status: d.GetStatus()})
}

// backUp saves a checkpoint a second later, and returns its ID.
func (s *shop) backUp() string {
	s.now = s.now.Add(time.Second)
	c := s.Store.Read().DraftCheckpoint("shop", "default")
	c.Id = ids.At(s.now)
	c.Folder = "f"
	c.TakenAt = timestamppb.New(s.now)
	c.SavedAt = c.GetTakenAt()
	c.Volume("data").BackupId = "restic"
	c.Volume("data").Repository = &checkpointpb.Repository{Store: &backuppb.Store{Gateway: true}}
	v := proto.CloneOf(s.Store.Read().Copies(s.volumeID))
	v.Snapshots = append(v.Snapshots, &copiespb.Snapshot{Id: c.GetId(), Round: s.writer.round()})
	settings := proto.CloneOf(s.Store.Read().Bucket())
	settings.ManifestCheckpoints = []string{c.GetId()}
	rpctest.Put(s.Fixture, v)
	rpctest.Put(s.Fixture, c)
	rpctest.Put(s.Fixture, settings)
	s.bases[c.GetId()] = s.writer.text
	return c.GetId()
}

// tick writes to the volume, and takes the steps that are due in the next ten seconds. It returns the last one's error.
func (s *shop) tick(text string) error {
	const every = 10 * time.Second
	s.writer.write(text)
	s.now = s.now.Add(every)
	for {
		base := s.head.Name.Segment
		err := s.step(s.Context(), s.nextBase(s.Store.Read()))
		s.note(s.Context(), err, every)
		s.task.report(s.Context(), s.term, s.Store.Read(), true)
		if err != nil || s.head.Name.Segment == base {
			return err
		}
	}
}

// ticks is tick for some texts, all of which must reach the bucket.
func (s *shop) ticks(texts ...string) {
	s.Helper()
	for _, text := range texts {
		must.NoError(s, s.tick(text))
	}
}

func (s *shop) searches() *rpcjournal.Service {
	return rpcjournal.New(rpcjournal.Config{State: s.State(), Client: s.bucketClient})
}

// restore returns the text of the last point up to a time, or "none", and the result of its search.
func (s *shop) restore(until time.Time) (string, *journalpb.Found) {
	s.Helper()
	found, err := s.searches().Search(s.Context(), s.Store.Read(), s.ref, "", until)
	must.NoError(s, err)
	if found.GetPoint() == nil {
		return "none", found
	}
	var text strings.Builder
	join := found.GetPoint().JoinOf("data")
	if join == nil {
		text.WriteString(s.bases[found.GetPoint().GetBaseId()])
	}
	segment, _ := journal.ParseSegment(s.Store.Read().Checkpoint(found.GetPoint().GetBaseId()).GetJournal().GetSegment())
	last, _ := journal.ParseName(found.GetPoint().GetEntry())
	j, err := s.journal()
	must.NoError(s, err)
	must.NoError(s, j.Replay(s.Context(), segment, last, cmp.Or(join, &journalpb.Join{Id: s.volumeID}), &text, func() error { return nil }))
	return text.String(), found
}

// wants checks the text of the last point up to a time, and that the reason for the lack of a later one has some words.
func (s *shop) wants(until time.Time, want, reason string) {
	s.Helper()
	got, found := s.restore(until)
	gotReason := fmt.Sprint(found.GetFault(), found.GetLimit())
	if got != want || !strings.Contains(gotReason, reason) || (reason == "" && gotReason != "") {
		s.Errorf("the restore gives %q, want %q with the reason %q: %v", got, want, reason, found)
	}
}

// wantsBackup reports whether the cluster knows that the journal waits for a backup.
func (s *shop) wantsBackup() bool {
	return state.JournalTrouble(s.Store.Read(), s.ref).GetBaseDueAt() != nil
}

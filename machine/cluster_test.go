package machine

import (
	"context"
	"crypto/tls"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"waypoint/api/copiespb"
	"waypoint/api/machinepb"
	"waypoint/internal/task"
)

// fakeVolumes keeps the last wish.
type fakeVolumes struct {
	wish atomic.Pointer[machinepb.WatchResponse]
}

func (*fakeVolumes) Run(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func (v *fakeVolumes) Follow(wish *machinepb.WatchResponse) { v.wish.Store(wish) }
func (*fakeVolumes) Certificate() *tls.Certificate          { return nil }
func (*fakeVolumes) Facts() *copiespb.StoreFacts            { return nil }

// partition is a cluster that names the machine as a writer, is silent until a time, and then has deposed it. The
// streams that began before that time stay silent.
type partition struct {
	machinepb.MachineServiceClient
	grpc.ClientStream
	endsAt  time.Time
	delay   time.Duration // of the first answer after the partition
	streams int

	ctx    context.Context
	writer string // that the current stream is to name; it is empty once the stream is silent
}

func (p *partition) Watch(
	ctx context.Context, _ *machinepb.WatchRequest, _ ...grpc.CallOption,
) (grpc.ServerStreamingClient[machinepb.WatchResponse], error) {
	p.ctx = ctx
	p.streams++
	if p.streams == 1 {
		p.writer = "a"
	} else if time.Now().After(p.endsAt) {
		p.writer = "b"
	}
	return p, nil
}

func (p *partition) Recv() (*machinepb.WatchResponse, error) {
	writer := p.writer
	p.writer = ""
	delay := map[string]time.Duration{"": time.Hour, "b": p.delay}[writer]
	wish := &machinepb.WatchResponse{Machine: &machinepb.Machine{Name: "a"}, Volumes: []*copiespb.Volume{{Writer: writer}}}
	return wish, task.Sleep(p.ctx, delay)
}

func TestADeposedWriterHearsOfItSoon(t *testing.T) {
	for name, test := range map[string]struct{ delay, within time.Duration }{
		"quick servers": {0, 2 * time.Second},
		"slow servers":  {2 * time.Second, 15 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			const cut = 15 * time.Second
			volumes := &fakeVolumes{}
			s := New(Config{Cluster: connection{}, Volumes: volumes, Logger: hclog.NewNullLogger()})
			s.api = &partition{endsAt: time.Now().Add(cut), delay: test.delay}
			ctx, cancel := context.WithTimeout(t.Context(), cut+test.within)
			defer cancel()
			_ = s.follow(ctx) // It returns the error of ctx.
			if got := volumes.wish.Load().GetVolumes()[0].GetWriter(); got != "b" {
				t.Errorf("%s: %s after the partition, the machine takes %s for the writer", name, test.within, got)
			}
		})
	}
}

func TestNothingAboutVolumesOutlastsABoot(t *testing.T) {
	wish := meshWish()
	want := proto.CloneOf(lasting(wish))
	wish.Volumes = []*copiespb.Volume{{Writer: "a"}}
	wish.Peers[0].Down = true
	wish.Peers[0].Deposed = true
	if got := lasting(wish); !proto.Equal(got, want) {
		t.Errorf("the disk gets %v, want %v", got, want)
	}
}

func TestOnlyLargeChangesOfAStoreAreNews(t *testing.T) {
	before := &copiespb.StoreFacts{Key: []byte{1}, UsedBytes: 100, LimitBytes: 1000}
	for _, test := range []struct {
		change *copiespb.StoreFacts
		isNews bool
	}{
		{&copiespb.StoreFacts{UsedBytes: 140, LimitBytes: 970}, false},
		{&copiespb.StoreFacts{UsedBytes: 160}, true},
		{&copiespb.StoreFacts{LimitBytes: 900}, true},
		{&copiespb.StoreFacts{Key: []byte{2}}, true},
		{&copiespb.StoreFacts{Problem: "full"}, true},
	} {
		now := proto.CloneOf(before)
		proto.Merge(now, test.change)
		if got := hasNews(&machinepb.Facts{Store: before}, &machinepb.Facts{Store: now}); got != test.isNews {
			t.Errorf("hasNews is %t after the change %v", got, test.change)
		}
	}
}

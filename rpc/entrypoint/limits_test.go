package entrypoint_test

import (
	"context"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"waypoint/api/entrypointpb"
	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/rpc/entrypoint"
	"waypoint/rpc/rpctest"
	"waypoint/rpc/session/instance"
	"waypoint/test/must"
	"waypoint/test/sessiontest"
)

// A container has the token of its deployment, and may say of itself what it likes.
func TestInstancesCannotFillTheMemoryWithTheirDescriptions(t *testing.T) {
	const attaches, size = 64, 1 << 19
	f := rpctest.New(t)
	node := sessiontest.NewNode(t, f, nil)
	_, token := sessiontest.Deploy(f)
	conn := node.Server.Dial(token)

	unknown := &versionpb.Ranges{}
	unknown.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, 100, protowire.BytesType), strings.Repeat("x", size)))
	before := heap()
	for i := range attaches {
		if i%2 == 0 {
			e := sessiontest.Attach(t, conn, &entrypointpb.Hello{Host: strings.Repeat("x", size)})
			const want = "hello.host has 524288 bytes and may have at most 256"
			if err := e.StreamError(); !errs.Is(err, errs.Exhausted) || err.Error() != want {
				t.Fatalf("got %v, want %q", err, want)
			}
			continue
		}
		sessiontest.Attach(t, conn, &entrypointpb.Hello{Host: "host", Build: &versionpb.Build{Release: "0.1", Ranges: unknown}}).Welcome()
	}
	if grown := heap() - before; grown > attaches*size/4 {
		t.Errorf("%d attaches take %d KiB of memory", attaches, grown>>10)
	}
}

// pusher sends each instance the same message.
type pusher struct {
	message *entrypointpb.Down
	sent    chan error
}

func (p pusher) Attach(ctx context.Context, _ context.CancelCauseFunc, stream instance.Stream, _ string) error {
	p.sent <- stream.Send(p.message)
	<-ctx.Done()
	return ctx.Err()
}

func TestInstancesThatDoNotReadShareTheirConfiguration(t *testing.T) {
	const attaches, size = 64, 1 << 20
	f := rpctest.New(t)
	_, token := sessiontest.Deploy(f)
	p := pusher{message: &entrypointpb.Down{}, sent: make(chan error)}
	p.message.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, 2, protowire.BytesType), make([]byte, size)))
	conn := f.Serve(entrypoint.New(p, nil)).Dial(token)
	before := heap()
	for range attaches {
		sessiontest.Attach(t, conn, &entrypointpb.Hello{})
		must.NoError(t, <-p.sent)
	}
	if grown := heap() - before; grown > attaches*size/4 {
		t.Errorf("%d instances that do not read %d KiB take %d KiB of memory", attaches, size>>10, grown>>10)
	}
}

func heap() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

package images

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/imagepb"
	"waypoint/api/recipepb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/rpc/image"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

// nodes is a cluster of nodes for registries.
type nodes struct {
	*rpctest.Fixture
	t       *testing.T
	token   string // of a runner
	ids     []string
	servers map[string]*rpctest.Server
}

func newNodes(t *testing.T, n int) *nodes {
	t.Helper()
	c := &nodes{Fixture: rpctest.New(t), t: t, servers: map[string]*rpctest.Server{}}
	_, c.token = c.Token(authpb.TokenKind_TOKEN_KIND_RUNNER, "r")
	for i := range n {
		id := c.NodeID
		if i > 0 {
			id = ids.New()
			c.servers[c.NodeID].DialNode(id) // makes it a member
		}
		peer := func(other string) (grpc.ClientConnInterface, error) { return c.servers[other].DialNode(id), nil }
		c.ids = append(c.ids, id)
		c.servers[id] = c.Serve(image.New(image.Config{State: c.State(), NodeID: id, Peer: peer, Logger: hclog.NewNullLogger()}))
	}
	return c
}

func (c *nodes) conn(node int) *grpc.ClientConn { return c.servers[c.ids[node]].Dial(c.token) }

// machine is the registry of one machine.
type machine struct {
	*Registry
	t    *testing.T
	stop func()
}

// start starts a registry that uses a node. An empty dir is a new one.
func (c *nodes) start(node int, dir string) *machine {
	c.t.Helper()
	return c.startWith(c.conn(node), dir)
}

func (c *nodes) startWith(conn grpc.ClientConnInterface, dir string) *machine {
	c.t.Helper()
	if dir == "" {
		dir = c.t.TempDir()
	}
	r, err := New(Config{Addr: "127.0.0.1:0", Dir: dir, Conn: conn})
	must.NoError(c.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- r.Run(ctx) }()
	var stopped atomic.Bool
	m := &machine{Registry: r, t: c.t, stop: func() {
		if cancel(); !stopped.Swap(true) {
			must.NoError(c.t, <-ended)
		}
	}}
	c.t.Cleanup(m.stop)
	return m
}

func newImage(t testing.TB, layer int64) (v1.Image, v1.Hash) {
	t.Helper()
	made, err := random.Image(layer, 2)
	must.NoError(t, err)
	digest, err := made.Digest()
	must.NoError(t, err)
	return made, digest
}

func (m *machine) push(made v1.Image, name string) {
	m.t.Helper()
	must.NoError(m.t, remote.Write(m.ref(name), made))
}

func (m *machine) ref(text string) name.Reference {
	m.t.Helper()
	ref, err := name.ParseReference(m.Addr() + "/" + text)
	must.NoError(m.t, err)
	return ref
}

// pull reads a whole image and checks its digests.
func (m *machine) pull(name string) error {
	found, err := remote.Image(m.ref(name))
	if err != nil {
		return err
	}
	layers, err := found.Layers()
	if err != nil {
		return err
	}
	for _, layer := range layers {
		content, err := layer.Compressed() // checks the digest
		if err != nil {
			return err
		}
		if _, err := io.Copy(io.Discard, content); err != nil {
			return err
		}
	}
	_, err = found.ConfigFile()
	return err
}

// blobs returns how many blobs are on the machine's disk.
func (m *machine) blobs() int {
	entries, err := os.ReadDir(m.store.path(blobs))
	must.NoError(m.t, err)
	return len(entries)
}

// request sends a request and returns the status and the body.
func (m *machine) request(method, path string, body io.Reader, change func(*http.Request)) (*http.Response, string) {
	m.t.Helper()
	req, err := http.NewRequestWithContext(m.t.Context(), method, "http://"+m.Addr()+path, body)
	must.NoError(m.t, err)
	if change != nil {
		change(req)
	}
	answer, err := http.DefaultClient.Do(req)
	must.NoError(m.t, err)
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body) // may be cut off
	return answer, string(text)
}

// source is a registry that has one blob.
type source struct {
	content  []byte
	requests atomic.Int64
	// gate is called before each part is sent. If it returns false, the source fails.
	gate func(offset int) bool
}

// connect offers the blob to a node on one stream until that ends.
func (s *source) connect(ctx context.Context, conn grpc.ClientConnInterface) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := imagepb.NewImageServiceClient(conn).Provide(ctx)
	if err == nil {
		err = stream.Send(&imagepb.Offer{Registry: "source"})
	}
	for err == nil {
		var req *imagepb.Request
		if req, err = stream.Recv(); err != nil {
			return
		}
		s.requests.Add(1)
		err = stream.Send(&imagepb.Offer{Part: &imagepb.Part{Size: uint64(len(s.content))}})
		for at := int(req.GetOffset()); at < len(s.content) && err == nil; at += partSize {
			if !s.gate(at) {
				return
			}
			err = stream.Send(&imagepb.Offer{Part: &imagepb.Part{Data: s.content[at:min(at+partSize, len(s.content))]}})
		}
		if err == nil {
			err = stream.Send(&imagepb.Offer{End: true})
		}
	}
}

// connect offers the blob of the sources to a node, from one source after the other. It returns when the
// node knows the first.
func (c *nodes) connect(node int, digest v1.Hash, sources ...*source) {
	c.t.Helper()
	conn := c.conn(node)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for _, s := range sources {
			s.connect(ctx, conn)
		}
	})
	c.t.Cleanup(func() { cancel(); running.Wait() })
	probe := &imagepb.Request{Digest: digest.String(), Offset: uint64(len(sources[0].content))}
	wait.For(c.t, patience, "the source", func() bool {
		stream, err := imagepb.NewImageServiceClient(conn).Get(ctx, probe)
		for err == nil {
			_, err = stream.Recv()
		}
		return errors.Is(err, io.EOF)
	})
	sources[0].requests.Store(0)
}

// deployment records a deployment whose build has pushed an image; digest may be "".
func (c *nodes) deployment(id, digest string, status deploymentpb.Status) {
	ref := &apppb.Ref{Project: "p", App: "a", Workspace: "default"}
	c.Change(func(tx *state.WriteTx) {
		state.Put(tx, &deploymentpb.Artifact{Id: id, App: ref, Image: &deploymentpb.Image{Digest: digest}})
		state.Put(tx, &deploymentpb.Deployment{Id: id, App: ref, ArtifactId: id, Status: status})
		state.Put(tx, &recipepb.Recipe{Id: id, App: ref, Origin: &deploymentpb.Origin{Name: "web:1", Digest: id}})
	})
}

// received returns how many bytes of incomplete blobs a machine has.
func (m *machine) received() int {
	entries, err := os.ReadDir(m.store.path(drafts))
	must.NoError(m.t, err)
	size := 0
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil {
			size += int(info.Size())
		}
	}
	return size
}

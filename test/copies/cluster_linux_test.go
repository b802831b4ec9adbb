package copies

import (
	"context"
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"waypoint/api/copiespb"
	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/fsm/state/handover"
	"waypoint/internal/link"
	"waypoint/internal/wait"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/machine/copies"
	"waypoint/machine/docker"
	"waypoint/machine/pause"
	"waypoint/test/must"
	"waypoint/test/testcert"
)

const (
	volumeID = "01VOLUME"
	bootID   = "boot"
	patience = time.Minute
)

// cluster has one volume, and in some tests more, on the machines a, b and c. It stands in for the servers, and for an edge.
type cluster struct {
	t        *testing.T
	ca       *testcert.CA
	edge     *link.Pool
	machines []*machine
	fills    chan struct{} // a fill takes one value when it begins, and one before it ends
	// journaled has the IDs of the volumes that have a journal.
	journaled []string

	certificate atomic.Pointer[tls.Certificate] // of the edge

	mu     sync.Mutex // also guards the fields of the machines that change
	volume *copiespb.Volume
	others []*copiespb.Volume
}

// machine runs a service. It is that service's connection to the servers, and its container engine.
type machine struct {
	copiespb.CopiesServiceClient
	cluster *cluster
	name    string
	config  copies.Config

	received    atomic.Int64 // bytes, at its port
	timePerByte atomic.Int64 // in nanoseconds; it slows its port down
	isLimited   atomic.Bool  // whether the files of its apps have a limit

	addr    string
	key     []byte
	service *copies.Service // nil while the machine is off
	stop    func()
	isAway  bool // it has no contact with the servers
	isDeaf  bool // its calls arrive at the servers, but it hears nothing from them
	isLost  bool // the servers have given it up
	stops   int  // how often its apps were stopped
}

// start returns a cluster whose volume has the writer a, and the confirmers b and c.
func start(t *testing.T) *cluster {
	c := newCluster(t)
	c.switchOn()
	c.awaitWriter("a", "b", "c")
	return c
}

// newCluster returns a cluster whose machines are off.
func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, ca: testcert.NewCA(t)}
	certificate := c.ca.Issue(t, "server")
	c.certificate.Store(&certificate)
	c.edge = link.NewPool(c.certificate.Load)
	t.Cleanup(c.edge.Close)
	for _, name := range []string{"a", "b", "c"} {
		dir := t.TempDir()
		m := &machine{cluster: c, name: name}
		m.config = copies.Config{
			Store: btrfstest.New(t), KeyFile: filepath.Join(dir, "key"), Links: filepath.Join(dir, "run"),
			HealthFile: filepath.Join(dir, "health"),
			BootID:     bootID, API: m, Engine: m, Logger: hclog.New(&hclog.LoggerOptions{Name: name, Output: t.Output()}),
		}
		m.config.Store.ApplyInterval = 300 * time.Millisecond // Tests wait for the files of rounds.
		noEngine := docker.Engine{Host: "unix://" + filepath.Join(dir, "none")}
		m.config.Pauser = pause.New(noEngine, filepath.Join(dir, "paused"), m.config.Logger)
		c.machines = append(c.machines, m)
	}
	c.volume = &copiespb.Volume{Id: volumeID, Writer: "a", Options: &copiespb.Options{Copies: 3}}
	must.NoError(t, c.world().Create(c.volume, nil))
	return c
}

func (c *cluster) switchOn() {
	for _, m := range c.machines {
		m.on()
		c.t.Cleanup(m.off)
	}
}

func (c *cluster) machine(name string) *machine { return c.machines[name[0]-'a'] }

// on starts the machine's service, at a new port and without the paths of an earlier boot.
func (m *machine) on() {
	c := m.cluster
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(c.t, err)
	must.NoError(c.t, os.RemoveAll(m.config.Links))
	config := m.config
	config.Listen = func() (net.Listener, error) { return countingListener{listener, m}, nil }
	service := copies.New(config)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = service.Run(ctx) })
	c.do(func(handover.World) {
		m.service = service
		m.addr = listener.Addr().String()
		m.key = service.Facts().GetKey()
		m.stop = func() { cancel(); running.Wait() }
	})
}

type countingListener struct {
	net.Listener
	machine *machine
}

func (l countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return countingConn{conn, l.machine}, err
}

type countingConn struct {
	net.Conn
	machine *machine
}

func (c countingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.machine.received.Add(int64(n))
	if delay := c.machine.timePerByte.Load(); delay > 0 {
		<-time.After(time.Duration(delay * int64(n)))
	}
	return n, err
}

func (m *machine) off() {
	stop := func() {}
	m.cluster.do(func(handover.World) {
		if m.service != nil {
			stop = m.stop
		}
		m.service = nil
	})
	stop()
}

func (c *cluster) world() handover.World {
	w := handover.World{Now: time.Now()}
	for _, m := range c.machines {
		w.Machines = append(w.Machines,
			handover.Machine{Name: m.name, Storable: true, Down: m.isLost, Lost: m.isLost, Working: !m.isLost})
	}
	return w
}

// do changes the cluster, takes the steps that are then due, and tells the machines.
func (c *cluster) do(change func(handover.World)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(c.world())
	c.volume = handover.Next(c.world(), []*copiespb.Volume{c.volume})[0]
	for i, v := range c.others {
		c.others[i] = handover.Next(c.world(), []*copiespb.Volume{v})[0]
	}
	for _, m := range c.machines {
		wish := &machinepb.WatchResponse{Machine: &machinepb.Machine{Name: m.name}, Authorities: [][]byte{c.ca.Cert.Raw}}
		wish.JournaledVolumes = c.journaled
		for _, v := range c.volumes() {
			if v.Holder(m.name) != nil {
				wish.Volumes = append(wish.Volumes, proto.CloneOf(v))
			}
		}
		for _, p := range c.machines {
			if p != m {
				wish.Peers = append(wish.Peers, &machinepb.Peer{Name: p.name, Addr: p.addr, StoreKey: p.key, Down: p.isLost})
			}
		}
		if m.service != nil && !m.isAway && !m.isDeaf {
			m.service.Follow(wish)
		}
	}
}

// volumes and find need the lock.
func (c *cluster) volumes() []*copiespb.Volume {
	return append([]*copiespb.Volume{c.volume}, c.others...)
}

func (c *cluster) find(id string) *copiespb.Volume {
	all := c.volumes()
	return all[slices.IndexFunc(all, func(v *copiespb.Volume) bool { return v.GetId() == id })]
}

func (c *cluster) state() *copiespb.Volume { return c.stateOf(volumeID) }

func (c *cluster) stateOf(id string) *copiespb.Volume {
	c.mu.Lock()
	defer c.mu.Unlock()
	return proto.CloneOf(c.find(id))
}

// add makes another volume with the writer a, and waits for its two confirmers. The first volume has the project "".
func (c *cluster) add(id, project string) {
	c.t.Helper()
	v := &copiespb.Volume{Id: id, Project: project, Name: id, Writer: "a", Options: &copiespb.Options{Copies: 3}}
	var err error
	c.do(func(w handover.World) {
		err = w.Create(v, nil)
		c.others = append(c.others, v)
	})
	must.NoError(c.t, err)
	wait.For(c.t, patience, "the confirmers of "+id, func() bool { return len(c.stateOf(id).GetConfirmers()) == 2 })
}

// call is a call of the machine to the servers, about the volume with an ID.
func (m *machine) call(
	id string, fn func(handover.World, *copiespb.Volume) error,
) (answer *copiespb.VolumeResponse, err error) {
	m.cluster.do(func(w handover.World) {
		if m.isAway {
			err = errs.New(errs.Unavailable, "no server answers")
			return
		}
		err = fn(w, m.cluster.find(id))
		if m.isDeaf {
			err = errs.New(errs.Unavailable, "no answer has arrived")
			return
		}
		answer = &copiespb.VolumeResponse{Volume: proto.CloneOf(m.cluster.find(id))}
	})
	return answer, err
}

func (m *machine) Report(
	_ context.Context, req *copiespb.ReportRequest, _ ...grpc.CallOption,
) (*copiespb.ReportResponse, error) {
	_, err := m.call(req.GetId(), func(w handover.World, v *copiespb.Volume) error {
		err := w.Report(v, m.name, proto.CloneOf(req.GetHolding()))
		w.Evict(v, m.name, (*copiespb.Snapshot).GetJobId) // No job ends here.
		return err
	})
	return &copiespb.ReportResponse{}, err
}

func (m *machine) SetConfirmers(
	_ context.Context, req *copiespb.SetConfirmersRequest, _ ...grpc.CallOption,
) (*copiespb.VolumeResponse, error) {
	return m.call(req.GetId(), func(_ handover.World, v *copiespb.Volume) error {
		return handover.SetConfirmers(v, m.name, req)
	})
}

func (m *machine) GetHeld(
	_ context.Context, req *copiespb.GetRequest, _ ...grpc.CallOption,
) (*copiespb.VolumeResponse, error) {
	return m.call(req.GetId(), func(handover.World, *copiespb.Volume) error { return nil })
}

func (m *machine) StopUsers(context.Context, *copiespb.Volume, time.Duration) error {
	m.cluster.do(func(handover.World) { m.stops++ })
	return nil
}

func (m *machine) Fill(ctx context.Context, v *copiespb.Volume, dir string) error {
	for range 2 {
		select {
		case <-m.cluster.fills:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return os.WriteFile(filepath.Join(dir, v.GetFill().GetSource()), nil, 0o600)
}

func (c *cluster) await(what string, holds func(*copiespb.Volume) bool) {
	c.t.Helper()
	defer func() {
		if c.t.Failed() {
			c.t.Log(c.state())
		}
	}()
	wait.For(c.t, patience, what, func() bool { return holds(c.state()) })
}

// awaitWriter waits until a machine writes, with exactly these confirmers.
func (c *cluster) awaitWriter(writer string, confirmers ...string) {
	c.t.Helper()
	c.await("the writer "+writer+" and its confirmers", func(v *copiespb.Volume) bool {
		_, err := os.Stat(c.machine(writer).path(""))
		return err == nil && v.GetWriter() == writer && v.GetPhase() == copiespb.Volume_PHASE_ACTIVE &&
			slices.Equal(v.GetConfirmers(), confirmers)
	})
}

// path returns where an app on the machine finds a file of the volume.
func (m *machine) path(name string) string { return filepath.Join(m.config.Links, volumeID, name) }

// client returns a client for the machine's service.
func (m *machine) client(pool *link.Pool) linkpb.LinkServiceClient {
	m.cluster.mu.Lock()
	target := link.Target{Addr: m.addr, Key: m.key}
	m.cluster.mu.Unlock()
	client, err := pool.Client(target)
	if err != nil {
		m.cluster.t.Error(err)
	}
	return client
}

// post writes a file on the machine without syncing it, and asks for a confirmation as an edge does.
func (m *machine) post(name string, generation uint64, limit time.Duration) error {
	if err := os.WriteFile(m.path(name), []byte(name), 0o600); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(m.cluster.t.Context(), limit)
	defer cancel()
	_, err := m.client(m.cluster.edge).Confirm(ctx, &linkpb.Ref{Id: volumeID, Generation: generation, BootId: bootID})
	return errs.FromStatus(err)
}

// post writes a file on the present writer, and waits for its confirmation.
func (c *cluster) post(name string) {
	c.t.Helper()
	v := c.state()
	must.NoError(c.t, c.machine(v.GetWriter()).post(name, v.GetGeneration(), patience))
}

// wantFiles fails the test unless a directory has exactly these files.
func wantFiles(t *testing.T, dir string, want ...string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	must.NoError(t, err)
	var got []string
	for _, entry := range entries {
		got = append(got, entry.Name())
	}
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Fatalf("%s has %q, want %q", dir, got, want)
	}
}

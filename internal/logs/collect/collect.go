// Package collect takes the log lines that a node receives, packs them into blocks, and hands the blocks to the node's
// history, to the history's copy on another node, and to log drains. None of these three waits for another, and none
// delays live logs. The package must not import the cluster's state: the functions in Config tell it what it needs to
// know.
package collect

import (
	"cmp"
	"context"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"waypoint/api/clusterpb"
	"waypoint/api/loghistorypb"
	"waypoint/api/logspb"
	"waypoint/internal/diskspace"
	"waypoint/internal/logs"
	"waypoint/internal/logs/block"
	"waypoint/internal/logs/drain"
	"waypoint/internal/logs/history"
	"waypoint/internal/task"
)

const (
	// packPause is the pause after each packing, in which further lines gather. The first line after a quiet time is
	// packed at once.
	packPause = 100 * time.Millisecond
	// maxPending bounds the lines that wait to be packed, in bytes.
	maxPending = 32 << 20
)

// Config holds the settings and dependencies of a collector.
type Config struct {
	DataDir string
	History history.Limits
	Targets []*drain.Target
	Buffer  uint // MiB for each target; the default is drain.DefaultBuffer

	Self   *clusterpb.Node
	Others func() []*clusterpb.Node
	Peer   func(nodeID string) (grpc.ClientConnInterface, error)
	// Describe returns the sequence of an instance's lines: the record that says where these lines come from. With an
	// empty instanceID it returns the sequence of the deployment's requests. It returns nil if the deployment is gone.
	Describe func(deploymentID, instanceID string) *loghistorypb.Sequence
	// Destroyed returns the projects among the given ones that certainly no longer exist.
	Destroyed func(ctx context.Context, projects []history.Project) []history.Project
	Exists    func(instanceID string) bool
	Now       func() time.Time
	Logger    hclog.Logger

	Hold time.Duration // see drain.Config
}

// Collector stores and forwards the lines that a node receives. It also serves other nodes' calls to the history.
type Collector struct {
	loghistorypb.UnimplementedLogHistoryServer
	cfg     Config
	history *historyWriter // nil if the node keeps no history
	drains  *drain.Drains  // nil if the node has no log drains
	added   chan struct{}

	mu      sync.Mutex
	pending map[origin][]*logspb.Line
	size    int

	packing sync.Mutex // keeps blocks in order
	packer  block.Packer
}

func (c Config) measureDisk() (diskspace.Usage, error) { return diskspace.Measure(c.DataDir) }

type origin struct{ deployment, instance string }

// New returns a collector, which takes over the files that earlier runs have left on the disk. If it cannot use a file,
// it only logs a warning, so that the node still starts.
func New(cfg Config) *Collector {
	codec := block.NewCodec()
	c := &Collector{
		cfg:     cfg,
		added:   make(chan struct{}, 1),
		pending: map[origin][]*logspb.Line{},
		packer:  block.Packer{Codec: codec},
	}
	var err error
	c.history, err = openHistoryWriter(cfg, filepath.Join(cfg.DataDir, "log-history"), codec)
	if err != nil {
		cfg.Logger.Warn("cannot use all files of the log history", "error", err)
	}
	c.drains, err = drain.Open(drain.Config{
		Dir:      filepath.Join(cfg.DataDir, "log-drains"),
		Targets:  cfg.Targets,
		Buffer:   int64(cmp.Or(cfg.Buffer, drain.DefaultBuffer)) << 20,
		NodeName: cfg.Self.GetName(),
		Codec:    codec,
		Disk:     cfg.measureDisk,
		Others:   cfg.Others,
		Peer:     cfg.Peer,
		Exists:   cfg.Exists,
		Logger:   cfg.Logger,
		Hold:     cfg.Hold,
	})
	if err != nil {
		cfg.Logger.Warn("cannot use all files of the log drains", "error", err)
	}
	return c
}

// Add takes the next lines of an instance or, with an empty instanceID, the next requests for a deployment. It
// never waits for the disk or the network. The caller must not change the lines afterwards.
func (c *Collector) Add(deploymentID, instanceID string, lines ...*logspb.Line) {
	if c.history == nil && c.drains == nil {
		return
	}
	size := 0
	for _, l := range lines {
		size += logs.Cost(l)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.size+size > maxPending {
		c.lose(uint64(len(lines)))
		return
	}
	if c.size == 0 {
		task.Wake(c.added)
	}
	from := origin{deploymentID, instanceID}
	c.pending[from] = append(c.pending[from], lines...)
	c.size += size
}

func (c *Collector) lose(lines uint64) {
	if c.history != nil {
		c.history.lost.Add(lines)
	}
	if c.drains != nil {
		c.drains.Lost(lines)
	}
}

// Run works until ctx ends, and then writes the remaining lines to the disk.
func (c *Collector) Run(ctx context.Context) error {
	group := task.NewGroup(context.WithoutCancel(ctx))
	if c.history != nil {
		group.Go("history", c.history.run)
	}
	if c.drains != nil {
		group.Go("drains", c.drains.Run)
	}
	group.Go("", func(failed context.Context) error {
		defer group.Stop()
		defer c.pack()
		for {
			select {
			case <-c.added:
				c.pack()
				<-time.After(packPause)
			case <-ctx.Done():
				return nil
			case <-failed.Done():
				return nil
			}
		}
	})
	return group.Wait()
}

// pack packs the pending lines into blocks, and passes the blocks to the history and the log drains.
func (c *Collector) pack() {
	c.packing.Lock()
	defer c.packing.Unlock()
	c.mu.Lock()
	pending := c.pending
	c.pending = make(map[origin][]*logspb.Line, len(pending))
	c.size = 0
	c.mu.Unlock()
	var blocks []*loghistorypb.Block
	for from, lines := range pending {
		c.packer.Sequence = c.cfg.Describe(from.deployment, from.instance)
		if c.packer.Sequence == nil {
			continue
		}
		for _, l := range lines {
			c.packer.AddLine(l)
		}
		blocks = append(blocks, c.packer.Take()...)
	}
	if c.history != nil {
		c.history.add(blocks)
	}
	if c.drains != nil {
		c.drains.Add(blocks)
	}
}

// Flush waits until the lines that were added so far are copied to another node and sent to the log drains, or until
// ctx ends. A node calls Flush before it leaves.
func (c *Collector) Flush(ctx context.Context) {
	c.pack()
	if c.drains != nil {
		c.drains.Flush(ctx)
	}
	if c.history != nil {
		c.history.copies.Wait(ctx)
	}
}

// Status describes the history and the log drains. It returns nil if the node has neither.
func (c *Collector) Status() *clusterpb.LogStatus {
	if c.history == nil && c.drains == nil {
		return nil
	}
	status := &clusterpb.LogStatus{}
	if c.history != nil {
		status.History = c.history.status()
	}
	if c.drains != nil {
		status.Drains = c.drains.Status()
	}
	return status
}

// Copy stores lines that another node has received.
func (c *Collector) Copy(ctx context.Context, req *loghistorypb.CopyRequest) (*loghistorypb.CopyResponse, error) {
	if c.history == nil {
		return &loghistorypb.CopyResponse{Off: true}, nil
	}
	_, err := c.history.store.Append(ctx, req.GetBlocks())
	return &loghistorypb.CopyResponse{}, err
}

// List says which lines the history has. It first waits until the lines that this node has received are stored.
func (c *Collector) List(ctx context.Context, req *loghistorypb.ListRequest) (*loghistorypb.ListResponse, error) {
	if c.history == nil {
		return &loghistorypb.ListResponse{Off: true}, nil
	}
	c.pack()
	c.history.writes.Wait(ctx)
	return c.history.store.List(ctx, req)
}

// Read returns lines of the history.
func (c *Collector) Read(ctx context.Context, req *loghistorypb.ReadRequest) (*loghistorypb.ReadResponse, error) {
	if c.history == nil {
		return &loghistorypb.ReadResponse{Through: req.GetLast(), Missing: true}, nil
	}
	return c.history.store.Read(ctx, req)
}

// Mark records which lines another node has taken for its drains.
func (c *Collector) Mark(_ context.Context, marks *loghistorypb.Marks) (*loghistorypb.MarkResponse, error) {
	if c.drains != nil {
		c.drains.Mark(marks)
	}
	return &loghistorypb.MarkResponse{}, nil
}

package drain

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/loghistorypb"
	"waypoint/api/logspb"
	"waypoint/internal/diskspace"
	"waypoint/internal/logs/block"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

const patience = 30 * time.Second

// node runs one drain.
type node struct {
	*Drains
	t    *testing.T
	stop func()
}

func start(t *testing.T, kind, url string, change func(*Config)) *node {
	t.Helper()
	target, err := Parse(kind, url)
	must.NoError(t, err)
	cfg := Config{
		Dir: t.TempDir(), Targets: []*Target{target}, Buffer: 1 << 20, NodeName: "n1", Codec: block.NewCodec(), Hold: time.Nanosecond,
		Disk: diskWith(1 << 40), Others: func() []*clusterpb.Node { return nil }, Logger: hclog.NewNullLogger(),
	}
	if change != nil {
		change(&cfg)
	}
	n := &node{t: t}
	n.run(cfg)
	t.Cleanup(func() { n.stop() })
	return n
}

func (n *node) run(cfg Config) {
	drains, err := Open(cfg)
	must.NoError(n.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { must.NoError(n.t, drains.Run(ctx)) })
	n.Drains, n.stop = drains, func() { cancel(); running.Wait() }
}

func instance() *loghistorypb.Sequence {
	return &loghistorypb.Sequence{Id: "I", App: &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}, DeploymentSequence: 3}
}

const someTime = 1_800_000_000_123_456_789

func (n *node) add(s *loghistorypb.Sequence, lines ...*logspb.Line) {
	packer := block.Packer{Codec: n.cfg.Codec, Sequence: s}
	for _, l := range lines {
		l.Time = someTime
		packer.AddLine(l)
	}
	n.Add(packer.Take())
}

// write adds lines of the instance from a seq on.
func (n *node) write(first uint64, texts ...string) {
	var lines []*logspb.Line
	for i, text := range texts {
		lines = append(lines, &logspb.Line{Seq: first + uint64(i), Data: []byte(text)})
	}
	n.add(instance(), lines...)
}

// writeEachKind adds a line that is no text, the beginning of one, and a request.
func (n *node) writeEachKind() {
	n.add(instance(), &logspb.Line{Seq: 1, Source: logspb.Source_SOURCE_EDGE, Data: []byte("\"ü\xff\n5 <1>")},
		&logspb.Line{Seq: 2, Source: logspb.Source_SOURCE_STDERR, Partial: true, Data: []byte("begun")})
	n.await("the lines", func(s *clusterpb.LogDrainStatus) bool { return s.GetSentLines()+s.GetLostLines() == 2 })
	requests := instance()
	requests.Id, requests.Node = "d/n/b", "n1"
	n.add(requests, &logspb.Line{Seq: 1, Request: &logspb.Request{Method: "GET", Path: "/cart", Status: 200, Host: "shop.example", Client: "192.0.2.7", InstanceId: "I"}})
	n.await("the request", func(s *clusterpb.LogDrainStatus) bool { return s.GetSentLines()+s.GetLostLines() == 3 })
}

func (n *node) await(what string, holds func(*clusterpb.LogDrainStatus) bool) *clusterpb.LogDrainStatus {
	n.t.Helper()
	var status *clusterpb.LogDrainStatus
	defer func() { n.t.Log(what, status) }()
	wait.For(n.t, patience, what, func() bool { status = n.Status()[0]; return holds(status) })
	return status
}

func (n *node) sent(lines uint64) {
	n.t.Helper()
	n.await("sent lines", func(s *clusterpb.LogDrainStatus) bool { return s.GetSentLines() >= lines && s.GetWaitingLines() == 0 })
}

func equal(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestLinesWaitForATargetThatFailsAlsoOverARestart(t *testing.T) {
	t.Parallel()
	var status atomic.Int32
	loki := newLokiStandIn(t, func(w http.ResponseWriter, r *http.Request) bool {
		if status.Load() != 0 {
			w.Header().Set("Location", "/login")
			http.Error(w, "no\nentry for "+r.Header.Get("Key"), int(status.Load()))
		}
		return status.Load() != 0
	})
	n := start(t, Loki, loki.URL+"?header=Key:s3+cret", nil)
	n.write(1, "a")
	n.sent(1)
	status.Store(http.StatusFound)
	n.write(2, "b", "c")
	n.await("the failure", func(s *clusterpb.LogDrainStatus) bool {
		return s.GetWaitingLines() == 2 && s.GetError() == "the target answers 302 Found: no entry for ***"
	})
	n.stop()
	files, _ := filepath.Glob(filepath.Join(n.cfg.Dir, "loki/0*"))
	must.NoError(t, block.AppendFile(files[0], []byte("wpl1 torn")))
	status.Store(http.StatusInternalServerError)
	n.run(n.cfg)
	n.write(1, "a", "b", "c", "d") // as an instance that connects again
	n.await("the next failure", func(s *clusterpb.LogDrainStatus) bool { return s.GetWaitingLines() == 3 && s.GetError() != "" })
	status.Store(0)
	n.sent(3)
	status.Store(http.StatusBadRequest)
	n.write(5, "too old")
	n.await("the rejection", func(s *clusterpb.LogDrainStatus) bool { return s.GetLostLines() == 1 && s.GetWaitingLines() == 0 })
	status.Store(0)
	n.write(6, "e")
	n.sent(4)
	equal(t, loki.texts(), "a", "b", "c", "d", "e")

	n.stop()
	_, err := Open(Config{Dir: n.cfg.Dir})
	if _, gone := os.Stat(n.cfg.Dir); err != nil || gone == nil {
		t.Errorf("without drains their folder stays: %v", err)
	}
}

func TestATargetThatHangsCostsOnlyItsBuffer(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Config){
		"limit":     func(cfg *Config) { cfg.Buffer = 64 << 10 },
		"full disk": func(cfg *Config) { cfg.Buffer, cfg.Disk = 160<<10, diskWith(keepFree/2) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			goOn := make(chan struct{})
			loki := newLokiStandIn(t, func(http.ResponseWriter, *http.Request) bool { <-goOn; return false })
			release := sync.OnceFunc(func() { close(goOn) })
			defer release()
			n := start(t, Loki, loki.URL, change)
			const lines = 300
			for i := range uint64(lines) {
				n.write(i+1, fmt.Sprintf("%03d", i+1)+strings.Repeat(rand.Text(), 40))
				n.marks.release(true)
				n.queue.Wait(t.Context())
			}
			files, _ := filepath.Glob(filepath.Join(n.cfg.Dir, "loki/0*"))
			var size int64
			for _, path := range files {
				info, err := os.Stat(path)
				must.NoError(t, err)
				size += info.Size()
			}
			release()
			status := n.await("all lines", func(s *clusterpb.LogDrainStatus) bool { return s.GetWaitingLines() == 0 })
			got := loki.texts()
			if size > 64<<10 || status.GetLostLines() == 0 || uint64(len(got))+status.GetLostLines() != lines || !slices.IsSorted(got) || got[len(got)-1][:3] != "300" {
				t.Errorf("%d bytes in the buffer, %d lines arrived, %v", size, len(got), status)
			}
		})
	}
}

// marksTo is a connection to a node that takes only marks.
type marksTo struct {
	grpc.ClientConnInterface
	*node
}

func (c marksTo) Invoke(_ context.Context, _ string, req, _ any, _ ...grpc.CallOption) error {
	c.Mark(req.(*loghistorypb.Marks))
	return nil
}

func TestLinesThatAnInstanceRepeatsToAnotherNodeAreSentOnce(t *testing.T) {
	t.Parallel()
	loki := newLokiStandIn(t, nil)
	second := start(t, Loki, loki.URL, func(cfg *Config) { cfg.Hold = time.Hour })
	second.write(2, "b", "c", "d") // before it has heard of the first node's
	first := start(t, Loki, loki.URL, func(cfg *Config) {
		cfg.Others = func() []*clusterpb.Node { return []*clusterpb.Node{{Id: "second"}} }
		cfg.Peer = func(string) (grpc.ClientConnInterface, error) { return marksTo{node: second}, nil }
	})
	first.write(1, "a", "b", "c")
	first.sent(3)
	wait.For(t, patience, "the mark", func() bool { known, _ := second.marks.since(0, true); return known.GetLast()["I"] == 3 })
	second.Flush(t.Context())
	equal(t, loki.texts(), "a", "b", "c", "d")
}

func TestOptionsSelectLines(t *testing.T) {
	requests := instance()
	requests.Node = "n1"
	for options, want := range map[string][2]bool{
		"": {true, true}, "project=blog": {}, "project=blog&project=shop&source=app": {true, false}, "source=edge": {false, true},
	} {
		target, err := Parse(OTLP, "http://127.0.0.1?"+options)
		must.NoError(t, err)
		if got := [2]bool{target.wants(instance()), target.wants(requests)}; got != want {
			t.Errorf("%q selects output and requests: %v", options, got)
		}
	}
}

func TestMistakesInURLsAreNamedWithoutTheirSecrets(t *testing.T) {
	for text, want := range map[string]string{
		"127.0.0.1:3100": "use a URL with http or https", "ftp://u:SECRET@127.0.0.1": "use a URL", "https://u:SECRET%@127.0.0.1": "percent-encode",
		"https://127.0.0.1?header=A:SECRET#x": "percent-encode", "https://127.0.0.1?SECRET": "unknown option", "https://127.0.0.1?header=SECRET": "NAME:VALUE",
		"https://127.0.0.1?header=A:SECRET%0A": "NAME:VALUE", "https://127.0.0.1?header=A:SECRET%": "invalid escape", "http://127.0.0.1?ca=x": "need a URL with TLS",
		"https://127.0.0.1?ca=none.pem": "none.pem", "https://127.0.0.1?source=SECRET": "app or edge", "tls://u:SECRET@127.0.0.1": "neither passwords",
		"tls://127.0.0.1?size=SECRET": "at least 2048", "tls://127.0.0.1?size=100": "at least 2048", "https://127.0.0.1?size=9000": "only for syslog",
	} {
		kind := Loki
		if strings.HasPrefix(text, "tls") {
			kind = Syslog
		}
		if _, err := Parse(kind, text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

// diskWith measures a large disk that has some bytes free.
func diskWith(free uint64) func() (diskspace.Usage, error) {
	return func() (diskspace.Usage, error) { return diskspace.Usage{Size: 2 << 40, Free: free}, nil }
}

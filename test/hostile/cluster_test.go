package hostile

import (
	"bufio"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"waypoint/client"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// What regular clients may rely on, whatever hostile clients do.
const (
	// callLimit bounds each call of a regular client on an otherwise idle machine;
	// see share.
	callLimit = 4 * time.Second
	// patience is the timeout of every call.
	patience = time.Minute
	// memoryLimit bounds what the nodes together hold at any time, in bytes.
	memoryLimit = 512 << 20
	// calmWithin is how soon a hostile client's resources must be released.
	calmWithin = 20 * time.Second
	// So much more than before may stay in use: connections between nodes and caches
	// come and go.
	moreGoroutines = 60
	moreFiles      = 60
	moreMemory     = 48 << 20
)

// nodes is a running cluster.
type nodes struct {
	greeting
	t   *testing.T
	api *client.Client
	pid int

	mu  sync.Mutex // held for one question and its answer
	ask io.Writer
	out *json.Decoder
}

func startNodes(t *testing.T) *nodes {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), nodesDir+"="+t.TempDir(), "GOGC=100") // pools keep their buffers until the collector runs
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	must.NoError(t, err)
	out, err := cmd.StdoutPipe()
	must.NoError(t, err)
	must.NoError(t, cmd.Start())
	t.Cleanup(func() {
		in.Close()
		late := time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() })
		defer late.Stop()
		if err := cmd.Wait(); err != nil {
			t.Errorf("the nodes: %v", err)
		}
	})
	n := &nodes{t: t, pid: cmd.Process.Pid, ask: in, out: json.NewDecoder(bufio.NewReader(out))}
	if err := n.out.Decode(&n.greeting); err != nil {
		t.Fatalf("the nodes did not start: %v", err)
	}
	n.api = n.dial(n.Addrs...)
	return n
}

func (n *nodes) dial(addrs ...string) *client.Client {
	n.t.Helper()
	c, err := client.New(client.Config{Addrs: addrs, CA: n.CA, Token: n.Token})
	must.NoError(n.t, err)
	n.t.Cleanup(func() { _ = c.Close() })
	return c
}

// usage asks the nodes for their resources.
func (n *nodes) usage() usage {
	n.mu.Lock()
	defer n.mu.Unlock()
	var u usage
	if _, err := io.WriteString(n.ask, "usage\n"); err != nil {
		n.t.Errorf("ask the nodes: %v", err)
	} else if err := n.out.Decode(&u); err != nil {
		n.t.Errorf("the nodes do not answer: %v", err)
	}
	return u
}

// settled returns the nodes' resources once they no longer fall.
func (n *nodes) settled() usage {
	last := n.usage()
	for same := 0; same < 3; {
		u := n.usage()
		if same++; u.Goroutines < last.Goroutines-2 || u.Files < last.Files {
			same = 0
		}
		last = u
	}
	return last
}

// calm fails the test if the nodes do not release what they have used since before.
func (n *nodes) calm(t *testing.T, before usage) {
	t.Helper()
	var now usage
	deadline := time.Now().Add(calmWithin)
	for {
		now = n.usage()
		if now.Goroutines <= before.Goroutines+moreGoroutines && now.Files <= before.Files+moreFiles && now.Memory <= before.Memory+moreMemory {
			t.Logf("afterwards %d goroutines (%d), %d files (%d), %d MiB (%d)",
				now.Goroutines, before.Goroutines, now.Files, before.Files, now.Memory>>20, before.Memory>>20)
			return
		}
		if time.Now().After(deadline) {
			t.Errorf("after %s the nodes still use %+v, up from %+v", calmWithin, now, before)
			return
		}
		harness.Pause(t.Context(), 100*time.Millisecond)
	}
}

package hostile

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"runtime"
	"testing"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent"
	"waypoint/internal/grpcpool"
	"waypoint/test/testcluster"
)

// nodesDir is the variable that makes this program the nodes, in that folder.
const nodesDir = "WAYPOINT_HOSTILE_NODES"

const (
	// nodeCount is the number of nodes.
	nodeCount = 3
	// target is the node that hostile clients use where one is enough. It leads, so all regular clients depend on it.
	target = 0
	// stateLimit is the limit of the state in MiB, and tokenCalls that of calls per second for each token. They are
	// so small that they are soon reached.
	stateLimit = 16
	tokenCalls = 1600
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(nodesDir); dir != "" {
		if err := runNodes(dir); err != nil {
			fmt.Fprintln(os.Stderr, "nodes:", err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// greeting is the first line that the nodes write.
type greeting struct {
	Addrs     []string
	HTTPAddrs []string
	ClusterID string
	CA        string
	Token     string
}

// usage is the resources that the nodes use: a line for each request.
type usage struct {
	Goroutines int
	Memory     uint64 // bytes of heap in use, after a collection, and of stacks
	Files      int
}

// runNodes runs the nodes until its standard input ends.
func runNodes(dir string) error {
	grpcpool.Install() // as the program does
	limits := agent.Config{TokenCalls: tokenCalls, StateLimit: stateLimit}
	c := &testcluster.Cluster{Dir: dir, Config: limits, Logger: func(name string) hclog.Logger {
		return hclog.New(&hclog.LoggerOptions{Name: name, Level: hclog.Error, Output: os.Stderr})
	}}
	err := c.Start(context.Background(), nodeCount)
	if err == nil {
		hello := greeting{Addrs: c.Addrs(), ClusterID: c.Nodes[0].Info().ClusterID, CA: c.CA, Token: c.Token}
		for _, node := range c.Nodes {
			hello.HTTPAddrs = append(hello.HTTPAddrs, node.Info().HTTPAddr)
		}
		err = serveUsage(hello)
	}
	return errors.Join(err, c.Stop())
}

func serveUsage(hello greeting) error {
	out := json.NewEncoder(os.Stdout)
	if err := out.Encode(hello); err != nil {
		return err
	}
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		files, err := os.ReadDir("/proc/self/fd")
		if err != nil {
			return err
		}
		u := usage{Goroutines: runtime.NumGoroutine(), Memory: stats.HeapAlloc + stats.StackInuse, Files: len(files)}
		if err := out.Encode(u); err != nil {
			return err
		}
	}
	return in.Err()
}

package harness

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/loopback"
)

// Node is one server process.
type Node struct {
	Name                    string
	Addr, Gossip, HTTP, URL string // host:port
	Data                    string // its data directory
	Log                     string // file with everything that it printed
	Bin                     string // folder of the binary that the next start runs

	cluster *Cluster
	number  int // from 0
	cmd     *exec.Cmd
	lines   chan string   // its standard output until it is ready
	ended   chan struct{} // closed while there is no process
}

// startNode starts the next node and returns when it is ready, with what it has
// printed.
func (c *Cluster) startNode(ctx context.Context, args ...string) (*Node, []string, error) {
	number := len(c.Nodes)
	addrs, err := c.nodeAddrs(number)
	if err != nil {
		return nil, nil, err
	}
	name := fmt.Sprintf("n%d", number+1)
	n := &Node{Name: name, Addr: addrs[0], Gossip: addrs[1], HTTP: addrs[2], URL: addrs[3], cluster: c, number: number,
		Data: filepath.Join(c.Dir, name), Log: filepath.Join(c.Dir, name+".log"), Bin: cmp.Or(c.NodeBin, c.Bin), ended: make(chan struct{})}
	close(n.ended) // it has no process yet
	c.Nodes = append(c.Nodes, n)
	lines, err := n.start(ctx, args...)
	return n, lines, err
}

// Start starts the node's process again from its data directory alone.
func (n *Node) Start(ctx context.Context) error {
	_, err := n.start(ctx)
	return err
}

// Restart terminates the process if it still runs, starts it again from its data directory
// alone, and waits until all nodes vote.
func (n *Node) Restart(ctx context.Context) error {
	if err := n.Terminate(ctx); err != nil {
		return err
	}
	if err := n.Start(ctx); err != nil {
		return err
	}
	return Until(ctx, time.Minute, func() error { return n.cluster.Voters(ctx, len(n.cluster.Nodes)) })
}

// Join starts a new node in place of one that has been removed from the cluster:
// with its name, its addresses and its data directory, which must be empty.
func (n *Node) Join(ctx context.Context) error {
	token, err := n.cluster.joinToken(ctx)
	if err == nil {
		_, err = n.start(ctx, "-join-token="+token)
	}
	return err
}

// Restore is Join for the first node of a cluster that is restored from a snapshot archive.
func (n *Node) Restore(ctx context.Context, archive, keyring string) error {
	_, err := n.start(ctx, "-restore="+archive, "-keyring="+keyring)
	return err
}

func (n *Node) start(ctx context.Context, args ...string) ([]string, error) {
	log, err := os.OpenFile(n.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	profile := n.cluster.Profile
	if profile == "" {
		profile = "lan"
	}
	args = append([]string{"server", "run", "-name=" + n.Name, "-data-dir=" + n.Data, "-addr=" + n.Addr,
		"-gossip-addr=" + n.Gossip, "-profile=" + profile}, args...)
	args = append(args, "-http-addr="+n.HTTP, "-url-addr="+n.URL)
	if n.cluster.NodeArgs != nil {
		args = append(args, n.cluster.NodeArgs(n.number)...)
	}
	n.cmd = exec.Command(filepath.Join(n.Bin, "waypoint"), args...)
	n.cmd.Env, n.cmd.Dir, n.cmd.Stderr = n.cluster.env(), n.cluster.Dir, log
	if n.cluster.NodeEnv != nil {
		n.cmd.Env = append(n.cmd.Env, n.cluster.NodeEnv(n.number)...)
	}
	n.cluster.enter(n.cmd, NodeRole, n.number)
	n.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stdout, err := n.cmd.StdoutPipe()
	if err == nil {
		err = n.cmd.Start()
	}
	if err != nil {
		return nil, errors.Join(err, log.Close())
	}
	n.lines, n.ended = make(chan string, 256), make(chan struct{})
	go n.follow(stdout, log)
	lines, err := n.waitReady(ctx)
	if err != nil {
		return lines, fmt.Errorf("node %s: %w", n.Name, err)
	}
	return lines, nil
}

// follow copies the node's output to its log until the process ends.
func (n *Node) follow(stdout io.Reader, log *os.File) {
	defer close(n.ended)
	defer log.Close()
	sc := bufio.NewScanner(stdout)
	for sc.Scan() {
		fmt.Fprintln(log, sc.Text())
		select {
		case n.lines <- sc.Text():
		default:
		}
	}
	_ = n.cmd.Wait() // its end shows as the closed channel; a kill is no error here
}

// waitReady reads what the node prints until its last line before it serves.
func (n *Node) waitReady(ctx context.Context) ([]string, error) {
	timer := time.NewTimer(wait.Scaled(60 * time.Second))
	defer timer.Stop()
	var lines []string
	for {
		select {
		case line := <-n.lines:
			lines = append(lines, line)
			if strings.Contains(line, "Press Ctrl-C") {
				return lines, nil
			}
		case <-n.ended:
			return lines, fmt.Errorf("ended before it was ready:\n%s", n.LastLog(10))
		case <-timer.C:
			return lines, errors.New("not ready after 60 s")
		case <-ctx.Done():
			return lines, ctx.Err()
		}
	}
}

// Pid returns the process id.
func (n *Node) Pid() int { return n.cmd.Process.Pid }

// Running reports whether the process runs.
func (n *Node) Running() bool {
	select {
	case <-n.ended:
		return false
	default:
		return true
	}
}

// Kill ends the process with SIGKILL and waits for it.
func (n *Node) Kill() {
	n.Signal(syscall.SIGKILL)
	<-n.ended
}

// Ended is closed when the process is gone.
func (n *Node) Ended() <-chan struct{} { return n.ended }

// Terminate asks the process to leave with SIGTERM and waits for its end.
func (n *Node) Terminate(ctx context.Context) error {
	n.Signal(syscall.SIGTERM)
	return n.wait(ctx)
}

// Signal reaches only a process that is still ours: one that has been waited
// for gets no signal. A host may have put a process of its own before it, in the same group.
func (n *Node) Signal(s syscall.Signal) {
	if n.Running() {
		_ = syscall.Kill(-n.cmd.Process.Pid, s) // it may end at this moment
	}
}

func (n *Node) wait(ctx context.Context) error {
	select {
	case <-n.ended:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("node %s did not end: %w", n.Name, ctx.Err())
	}
}

// LastLog returns the last lines that the node printed.
func (n *Node) LastLog(lines int) string {
	text, err := os.ReadFile(n.Log)
	if err != nil {
		return err.Error()
	}
	all := strings.Split(strings.TrimSpace(string(text)), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// wellKnownPorts are those of the API, gossip, HTTPS and the URL service.
func wellKnownPorts() [4]int { return [4]int{9701, 9703, 9702, 9704} }

// nodeAddrs returns the addresses of the n-th node, in the order of wellKnownPorts: those
// ports in a host of its own, free ones on loopback.
func (c *Cluster) nodeAddrs(n int) (addrs [4]string, err error) {
	if c.Host == nil {
		return freeAddrs(n, c.AnyPort)
	}
	addr := c.Host(NodeRole, n).Addr()
	for i, port := range wellKnownPorts() {
		addrs[i] = net.JoinHostPort(addr, strconv.Itoa(port))
	}
	return addrs, nil
}

// freeAddrs returns the addresses of the n-th node on loopback: the well-known
// ports shifted by 100 n, or any free ones where those are taken or any are wanted.
func freeAddrs(n int, wantAny bool) ([4]string, error) {
	var addrs [4]string
	anyPort := loopback.AnyPort()
	for i, port := range wellKnownPorts() {
		addr := fmt.Sprintf("127.0.0.1:%d", port+100*n)
		if wantAny {
			addr = anyPort
		}
		l, err := net.Listen("tcp", addr)
		if err != nil {
			if l, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
				return addrs, err
			}
		}
		defer l.Close() // not before all are chosen, so that they differ
		addrs[i] = l.Addr().String()
	}
	return addrs, nil
}

// Get requests the page "/" of an app's host through this node and returns it. Any response
// but 200 OK is an error.
func (n *Node) Get(ctx context.Context, host string) (string, error) {
	return n.request(ctx, http.MethodGet, host, "")
}

// Post is Get with a request that may be sent only once.
func (n *Node) Post(ctx context.Context, host, body string) (string, error) {
	return n.request(ctx, http.MethodPost, host, body)
}

func (n *Node) request(ctx context.Context, method, host, sent string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+n.URL+"/", strings.NewReader(sent))
	if err != nil {
		return "", err
	}
	req.Host = host
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s responded with %s: %s", n.Name, resp.Status, body)
	}
	return string(body), err
}

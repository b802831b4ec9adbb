package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/client"
	"waypoint/test/harness"
)

const (
	attachInstances = 10_000
	settleAttached  = 20 * time.Second // before memory is read
	registerLimit   = time.Minute
)

// measureAttach measures, once, what instances cost three new nodes: the CPU time until all are
// registered, and the memory that each takes when they only ping.
func measureAttach(ctx context.Context, shared *harness.Cluster) ([]row, error) {
	if err := mayOpen(attachInstances + 1000); err != nil {
		return nil, err
	}
	return fresh(ctx, shared, "attach", func(c *harness.Cluster) ([]row, error) {
		handshake, err := handshakeCost(ctx, c)
		if err != nil {
			return nil, err
		}
		got, err := attachRound(ctx, c, attachInstances)
		if err != nil {
			return nil, err
		}
		return []row{
			{name: fmt.Sprintf("attach: CPU of three nodes for each of %d instances", attachInstances), unit: "ms", samples: []float64{milliseconds(got.cpu) / attachInstances},
				peer: "TLS handshake", against: []float64{milliseconds(handshake)}, bar: bar{ratioAtMost, 3}},
			{name: "attach: memory of three nodes per idle instance", unit: "KiB", samples: []float64{float64(got.memory) / 1024 / attachInstances}, bar: bar{atMost, 80}},
		}, nil
	})
}

// attached holds the figures of one round.
type attached struct {
	cpu    time.Duration // of the nodes, until all instances are registered
	memory int64         // bytes by which the nodes have grown when all has settled
}

func attachRound(ctx context.Context, c *harness.Cluster, instances int) (got attached, err error) {
	d, err := harness.Deploy(ctx, c, "crowd")
	if err != nil {
		return got, err
	}
	if err := pause(ctx, settleAttached/4); err != nil {
		return got, err
	}
	before, err := nodeUsages(c)
	if err != nil {
		return got, err
	}
	crowd, err := startCrowd(ctx, d)
	if err != nil {
		return got, err
	}
	defer func() { err = errors.Join(err, crowd.end()) }()
	if err := crowd.join(instances); err != nil {
		return got, err
	}
	if err := registered(ctx, c, d, instances); err != nil {
		return got, err
	}
	busy, err := nodeUsages(c)
	if err != nil {
		return got, err
	}
	if err := pause(ctx, settleAttached); err != nil {
		return got, err
	}
	after, err := nodeUsages(c)
	if err != nil {
		return got, err
	}
	for i := range after {
		got.cpu += busy[i].CPU - before[i].CPU
		got.memory += after[i].Resident - before[i].Resident
	}
	return got, nil
}

// nodeUsages reads what every node uses.
func nodeUsages(c *harness.Cluster) ([]harness.Usage, error) {
	var all []harness.Usage
	for _, n := range c.Nodes {
		u, err := harness.UsageOf(n.Pid())
		if err != nil {
			return nil, err
		}
		all = append(all, u)
	}
	return all, nil
}

// registered waits until the replicated state holds so many attached instances.
func registered(ctx context.Context, c *harness.Cluster, d *harness.Deployment, want int) error {
	conn, err := c.Dial(0)
	if err != nil {
		return err
	}
	defer conn.Close()
	return harness.Until(ctx, registerLimit, func() error {
		found, err := countAttached(ctx, conn, d)
		if err == nil && found != want {
			err = fmt.Errorf("%d of %d instances are registered", found, want)
		}
		return err
	})
}

func countAttached(ctx context.Context, conn *client.Client, d *harness.Deployment) (found int, err error) {
	reply, err := deploymentpb.NewDeploymentServiceClient(conn.Conn()).ListInstances(ctx, &deploymentpb.ListInstancesRequest{App: d.App})
	for _, i := range reply.GetInstances() {
		if i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED {
			found++
		}
	}
	return found, err
}

// mayOpen fails early where a process may open fewer files than it takes.
func mayOpen(files uint64) error {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return err
	}
	if limit.Max < files {
		return fmt.Errorf("a process may open %d files and needs %d: raise it with \"ulimit -Hn %d\"", limit.Max, files, files)
	}
	return nil // Go raises the soft limit by itself
}

// crowdProcess is a running crowd.
type crowdProcess struct {
	cmd     *exec.Cmd
	orders  io.WriteCloser
	answers *bufio.Scanner
}

func startCrowd(ctx context.Context, d *harness.Deployment) (*crowdProcess, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, crowdCommand)
	cmd.Env, cmd.Stderr = d.Environ(), os.Stderr
	p := &crowdProcess{cmd: cmd}
	if p.orders, err = cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.answers = bufio.NewScanner(out)
	return p, cmd.Start()
}

// join attaches that many instances and returns when all are welcomed.
func (p *crowdProcess) join(instances int) error {
	var joined int
	_, err := fmt.Sscanf(p.ask(fmt.Sprintf("join %d", instances)), "joined %d", &joined)
	if err == nil && joined != instances {
		err = fmt.Errorf("%d of %d instances joined", joined, instances)
	}
	return err
}

// wait returns when the first and the last instance got the value, by the
// monotonic clock.
func (p *crowdProcess) wait(value string) (first, last int64, err error) {
	_, err = fmt.Sscanf(p.ask("wait "+value), "have "+value+" %d %d", &first, &last)
	return first, last, err
}

// ask returns the answer to an order, empty if the crowd has ended.
func (p *crowdProcess) ask(order string) string {
	if _, err := fmt.Fprintln(p.orders, order); err != nil || !p.answers.Scan() {
		return ""
	}
	return p.answers.Text()
}

// end disconnects every instance.
func (p *crowdProcess) end() error {
	return errors.Join(p.orders.Close(), p.cmd.Wait())
}

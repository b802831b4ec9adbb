package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/execpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/protocol/upgrade"
)

const (
	drainTimeout = 5 * time.Minute // unless -timeout is given
	drainPoll    = 500 * time.Millisecond
	// streamsMove is how long exec sessions and log readers may take to move. A node can
	// be stopped with those that remain.
	streamsMove = 10 * time.Second
	// maxSilence is how long a node may not respond, such as while it is very busy, before
	// it counts as stopped.
	maxSilence = 10 * time.Second
)

const drainHelp = `It asks the node's instances and runners to move to other nodes, transfers leadership, and waits until the node can be stopped: the other voters have a quorum, and nobody depends on the node. Exec sessions and log readers move too. If the servers answer DNS, the node leaves the zone first: the command waits 12 s for resolvers to forget it, and up to a minute more while visitors still come.

The node stays drained until it restarts, or until -cancel. Meanwhile it takes no new clients, except for those that can reach no other node: it never disconnects them. Only one node can be drained at a time.

Without -timeout, the command waits up to 5 minutes. If it is interrupted, the node stays drained; run the command again to continue.`

// UpgradeDrainCommand returns the command "operator upgrade drain".
func UpgradeDrainCommand() *cli.Command {
	f := cli.NewFlags()
	var cancel bool
	f.Bool(&cancel, "cancel", "let clients connect to the node again")
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Move everything away from a server node",
		Args:     "NAME|ID",
		Help:     drainHelp,
		Examples: `waypoint operator upgrade drain n3
			waypoint operator upgrade drain -cancel n3`,
		Flags:    f,
		Complete: f.FromCluster(memberNames),
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			node, err := cli.OneArg(args, "NAME or ID")
			if err != nil {
				return err
			}
			if conn.Timeout == 0 {
				conn.Timeout = drainTimeout
			}
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				api := clusterpb.NewClusterClient(cc)
				reply, err := api.Drain(ctx, &clusterpb.DrainRequest{Node: node, Cancel: cancel})
				if err != nil {
					return fmt.Errorf("drain node %s: %w", node, err)
				}
				if !cancel {
					d := &drainWatch{env: env, api: api, node: reply.GetNode(), json: conn.JSON}
					return d.run(ctx, conn.Timeout)
				}
				return conn.Show(env, reply, func(w io.Writer) error {
					_, err := fmt.Fprintf(w, "Node %s is no longer drained.\n", reply.GetNode().GetName())
					return err
				})
			})
		},
	}
}

// drainWatch shows the progress of a drain.
type drainWatch struct {
	env  *cli.Env
	api  clusterpb.ClusterClient
	node *clusterpb.Node
	json bool

	began   time.Time
	heard   time.Time // when the node responded last
	printed string    // the last progress
}

// run returns when the node can be stopped, or an error that says why not.
func (d *drainWatch) run(ctx context.Context, limit time.Duration) error {
	d.began = time.Now()
	d.heard = d.began
	ticker := time.NewTicker(drainPoll)
	defer ticker.Stop()
	var last *clusterpb.DrainStatusResponse
	for {
		status, err := d.api.DrainStatus(ctx, &clusterpb.DrainStatusRequest{Node: d.node.GetId()})
		switch {
		case err == nil:
			last = status
			if done, err := d.check(status); done {
				return err
			}
		case ctx.Err() == nil && !cli.StreamBroken(err): // a new leader may be on its way
			return fmt.Errorf("drain node %s: %w", d.node.GetName(), err)
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return errs.New(errs.Deadline, "node %s cannot be stopped safely after %s: %s; it stays drained",
					d.node.GetName(), limit, remaining(last))
			}
			return ctx.Err()
		}
	}
}

// check reports whether waiting is over.
func (d *drainWatch) check(s *clusterpb.DrainStatusResponse) (done bool, err error) {
	name := d.node.GetName()
	if !s.GetStopped() {
		d.heard = time.Now()
	}
	switch {
	case s.GetNode().GetDrainedAt() == nil:
		return true, errs.New(errs.Conflict, "node %s is no longer drained: it was restarted, or the drain was canceled", name)
	case time.Since(d.heard) > maxSilence:
		return true, errs.New(errs.Unavailable, "node %s does not respond, so it has no clients to move: start it, or remove it with "+
			"\"waypoint operator raft remove-peer %[1]s\"", name)
	case s.GetSafeToStop() && (moving(s) == 0 || time.Since(d.began) > streamsMove):
		return true, d.finish(s)
	case s.GetNeeded() >= s.GetVoters() && !busy(s) && !s.GetStopped():
		return true, errs.New(errs.Conflict, "node %s is drained, but without it the cluster has no quorum (%d of %d voters, %d needed): "+
			"if you stop it, writes and new jobs wait until it is back", name, s.GetReady(), s.GetVoters(), s.GetNeeded())
	}
	if text := remaining(s); text != d.printed && !d.json {
		d.printed = text
		fmt.Fprintf(d.env.Stdout, "Waiting: %s\n", text)
	}
	return false, nil
}

// moving counts the streams that the node has asked to move.
func moving(s *clusterpb.DrainStatusResponse) (n uint64) {
	for _, stream := range s.GetStreams() {
		if stream.GetMethod() != execpb.Exec_Forward_FullMethodName && stream.GetOpenedAt().AsTime().Before(s.GetNode().GetDrainedAt().AsTime()) {
			n++
		}
	}
	return n
}

// busy reports whether the cluster still depends on the node.
func busy(s *clusterpb.DrainStatusResponse) bool {
	return s.GetLeader() || s.GetInstances()+s.GetRunners() > 0
}

func (d *drainWatch) finish(s *clusterpb.DrainStatusResponse) error {
	if d.json {
		return output.Message(d.env.Stdout, s)
	}
	p := printer{w: d.env.Stdout}
	p.print("Node %s can be stopped now. It stays drained until it restarts.\n", d.node.GetName())
	for _, stream := range s.GetStreams() {
		until := "continues through another node"
		if stream.GetMethod() == execpb.Exec_Forward_FullMethodName {
			until = "ends when this node stops"
		}
		p.print("Still connected, and %s: %s of %s\n", until, streamName(stream.GetMethod()), stream.GetUser())
	}
	return p.err
}

// remaining says what the node is waiting for.
func remaining(s *clusterpb.DrainStatusResponse) string {
	var parts []string
	add := func(format string, args ...any) { parts = append(parts, fmt.Sprintf(format, args...)) }
	if s == nil {
		return "no server has said what is left"
	}
	if s.GetStopped() {
		return "the node does not respond"
	}
	if s.GetLeader() {
		add("it is the leader")
	}
	if n := s.GetInstances(); n > 0 {
		add("%s%s connected", amount.Count(n, "instance"), ofDeployments(s.GetConnected()))
	}
	if n := s.GetRunners(); n > 0 {
		add("%s connected", amount.Count(n, "runner"))
	}
	if n := moving(s); n > 0 {
		add("%s of users connected", amount.Count(n, "stream"))
	}
	if s.GetDnsWait() != nil {
		add("visitors may still have its address from DNS")
	}
	if s.GetReady() < s.GetNeeded() {
		add("%s ready, %d needed", amount.Count(s.GetReady(), "other voter"), s.GetNeeded())
	}
	return strings.Join(parts, ", ")
}

// ofDeployments names the deployments of the last instances.
func ofDeployments(groups []*clusterpb.Instances) string {
	const few = 3
	if len(groups) == 0 || len(groups) > few {
		return ""
	}
	names := make([]string, len(groups))
	for i, g := range groups {
		names[i] = upgrade.Deployment(g)
	}
	return " of " + strings.Join(names, ", ")
}

// streamName describes a method that takes long.
func streamName(method string) string {
	switch method {
	case "/waypoint.exec.Exec/Start":
		return "exec session"
	case execpb.Exec_Forward_FullMethodName:
		return "forwarded port"
	case "/waypoint.logs.Logs/Stream":
		return "log reader"
	case "/waypoint.job.JobService/Watch":
		return "job watcher"
	}
	return method
}

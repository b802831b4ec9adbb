package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/internal/wait"
	"waypoint/test/harness"
)

// show runs a waypoint command and prints it with its output.
func (d *demo) show(ctx context.Context, args ...string) (string, error) {
	d.out.command(append([]string{"waypoint"}, args...)...)
	text, err := d.cluster.Run(ctx, args...)
	d.out.quote(text)
	return text, err
}

// showLines prints the next n log lines that contain text.
func (d *demo) showLines(ctx context.Context, n int, text string) error {
	lines, err := d.logs.Next(ctx, n, 20*time.Second, text)
	d.out.quote(strings.Join(lines, "\n"))
	return err
}

func (d *demo) startCluster(ctx context.Context) error {
	d.out.command("waypoint", "server", "run", "-bootstrap", "-data-dir=n1")
	if err := d.cluster.StartFirst(ctx); err != nil {
		return err
	}
	d.out.say("n1 is up. It has created a certificate authority, keys and the first user token.")
	for _, name := range []string{"n2", "n3"} {
		d.out.command("waypoint", "server", "join-token")
		d.out.command("waypoint", "server", "run", "-join-token=...", "-data-dir="+name)
		if err := d.cluster.JoinNext(ctx); err != nil {
			return err
		}
	}
	d.out.say("n2 and n3 have joined and become voters once they have caught up ...")
	if err := harness.Until(ctx, 60*time.Second, func() error { return d.cluster.Voters(ctx, 3) }); err != nil {
		return err
	}
	if err := d.cluster.Login(ctx); err != nil {
		return err
	}
	_, err := d.show(ctx, "operator", "members")
	return err
}

func (d *demo) deployApp(ctx context.Context) error {
	if err := d.enterExample("hello"); err != nil {
		return err
	}
	_, err := d.show(ctx, "up")
	return err
}

func (d *demo) showInstances(ctx context.Context) error {
	if _, err := d.show(ctx, "instance", "list"); err != nil {
		return err
	}
	instances, err := d.cluster.Instances(ctx)
	if err != nil {
		return err
	}
	if len(instances) != 2 {
		return fmt.Errorf("%d instances are attached, want 2", len(instances))
	}
	return nil
}

func (d *demo) showLogs(ctx context.Context) error {
	d.out.command("waypoint", "logs", "-f")
	var err error
	if d.logs, err = d.cluster.Follow(ctx); err != nil {
		return err
	}
	if err := d.showLines(ctx, 6, ""); err != nil {
		return err
	}
	d.out.passed("lines from %d instances, merged by time", d.logs.Sources())
	return nil
}

func (d *demo) changeConfig(ctx context.Context) error {
	if _, err := d.show(ctx, "config", "set", "GREETING=Good evening"); err != nil {
		return err
	}
	start := time.Now()
	if err := d.showLines(ctx, 4, "Good evening"); err != nil {
		return fmt.Errorf("the new greeting did not arrive: %w", err)
	}
	d.out.passed("the first instance uses the new value after %.1f s", time.Since(start).Seconds())
	d.out.say("This is a rolling restart: the second instance waits until the first has run for 10 s ...")
	if err := harness.Until(ctx, time.Minute, func() error { return d.restarted(ctx) }); err != nil {
		return err
	}
	d.out.passed("both instances use it after %.1f s", time.Since(start).Seconds())
	return nil
}

// restarted returns an error until all instances run with the latest configuration.
func (d *demo) restarted(ctx context.Context) error {
	instances, err := d.cluster.Instances(ctx)
	if err != nil {
		return err
	}
	for _, i := range instances {
		if i.GetChildPid() == 0 || len(i.GetRestartWanted()) > 0 {
			return fmt.Errorf("instance %s does not run with the latest configuration", i.GetId())
		}
	}
	return nil
}

func (d *demo) runExec(ctx context.Context) error {
	text, err := d.show(ctx, "exec", "--", "sh", "-c", "echo I am process $$ and my greeting is: $GREETING")
	if err != nil {
		return err
	}
	if !strings.Contains(text, "my greeting is: Good evening") {
		return errors.New("the command does not have the application's configuration")
	}
	return nil
}

func (d *demo) killLeader(ctx context.Context) error {
	leader, err := d.cluster.Leader(ctx)
	if err != nil {
		return err
	}
	for _, n := range d.cluster.Nodes {
		if n != leader {
			d.customers.server.Store(n) // requests that a killed node has accepted end with it
		}
	}
	if err := d.customers.check(ctx, d.out); err != nil {
		return err
	}
	shell, err := d.underLoad(ctx, func() error {
		d.out.command("kill", "-9", fmt.Sprint(leader.Pid()))
		d.out.say("That was %s, the leader.", leader.Name)
		leader.Kill()
		return nil
	})
	if err != nil {
		return err
	}
	defer shell.Stop()
	if err := d.customers.check(ctx, d.out); err != nil {
		return err
	}
	return d.checkShell(shell)
}

// underLoad runs disturb during writes, logs and exec, and checks that no write failed and
// no log line is missing. It returns the exec session, which the caller checks and stops.
func (d *demo) underLoad(ctx context.Context, disturb func() error) (_ *harness.Shell, err error) {
	instances, err := d.cluster.Instances(ctx)
	if err != nil {
		return nil, err
	}
	for _, i := range instances {
		d.starts[i.GetId()] = i.GetChildStarts()
	}
	shell, err := d.cluster.StartShell(ctx)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			shell.Stop()
		}
	}()
	if err := shell.Echo("before"); err != nil {
		return nil, err
	}
	writes := harness.StartWriter(ctx, func(ctx context.Context, n int) error {
		// Write to other projects, to leave the application's configuration alone.
		_, err := d.cluster.Run(ctx, "project", "apply", fmt.Sprintf("tick-%d", n))
		return err
	})
	defer writes.Stop()
	if err := writes.Await(ctx, 20, time.Minute); err != nil {
		return nil, err
	}
	termBefore, err := d.raftTerm(ctx)
	if err != nil {
		return nil, err
	}
	d.logs.Forget()
	if err := disturb(); err != nil {
		return nil, err
	}
	if err := writes.Await(ctx, 30, time.Minute); err != nil {
		return nil, fmt.Errorf("writes stopped: %w", err)
	}
	if err := d.showLines(ctx, 6, ""); err != nil {
		return nil, fmt.Errorf("logs stopped: %w", err)
	}
	writes.Stop()
	if err := d.checkWrites(ctx, writes, termBefore); err != nil {
		return nil, err
	}
	if missing := d.logs.Missing(); missing != "" {
		return nil, fmt.Errorf("log lines are missing: %s", missing)
	}
	d.out.passed("the running \"logs -f\" continued without missing a line")
	return shell, nil
}

// raftTerm returns Raft's term, which each election raises.
func (d *demo) raftTerm(ctx context.Context) (uint64, error) {
	var reply clusterpb.RaftPeersResponse
	err := d.cluster.Query(ctx, &reply, "operator", "raft", "list-peers")
	return reply.GetTerm(), err
}

// pausePerElection is how long writes may wait for one election.
const pausePerElection = 2 * time.Second

// checkWrites checks that no write has failed or waited too long. An election can end without a winner, and Raft then
// holds a second one in the next term.
func (d *demo) checkWrites(ctx context.Context, writes *harness.Writer, termBefore uint64) error {
	gap, failed, last := writes.Result()
	if failed > 0 {
		return fmt.Errorf("%d writes failed: %w", failed, last)
	}
	term, err := d.raftTerm(ctx)
	if err != nil {
		return err
	}
	limit := pausePerElection
	if term > termBefore+1 {
		d.out.say("The cluster has held %d elections.", term-termBefore)
		limit += pausePerElection
	}
	limit = wait.Scaled(limit) // On busy cores, the writer itself has to wait.
	if gap > limit {
		return fmt.Errorf("writes paused for %.2f s, more than %.0f s", gap.Seconds(), limit.Seconds())
	}
	d.out.passed("no write failed; the longest pause between two writes was %.2f s", gap.Seconds())
	return nil
}

// checkShell checks that the open exec session has continued, or that it has ended with
// an error because it ran through the lost node.
func (d *demo) checkShell(shell *harness.Shell) error {
	err := shell.Echo("after")
	switch {
	case err == nil:
		d.out.passed("the open exec session continued")
	case errors.Is(err, harness.ErrSessionEnded):
		reason := shell.Reason()
		if reason == "" {
			return errors.New("the open exec session ended without an error message")
		}
		d.out.passed("the open exec session ran through the lost node and ended with an error message:")
		d.out.quote(reason)
	default:
		return err
	}
	return nil
}

func (d *demo) afterKill(ctx context.Context) error {
	if err := harness.Until(ctx, 20*time.Second, func() error { return d.sameInstances(ctx) }); err != nil {
		return err
	}
	if _, err := d.show(ctx, "instance", "list"); err != nil {
		return err
	}
	d.out.passed("both instances are attached to the remaining nodes; the application was not restarted")
	if _, err := d.show(ctx, "exec", "--", "echo", "still here"); err != nil {
		return err
	}
	if _, err := d.show(ctx, "config", "set", "GREETING=Good night"); err != nil {
		return err
	}
	if err := d.showLines(ctx, 2, "Good night"); err != nil {
		return err
	}
	d.out.passed("config, logs and exec work without the lost node")
	if _, err := d.show(ctx, "status"); err != nil {
		return err
	}
	_, err := d.show(ctx, "operator", "members")
	return err
}

// sameInstances returns an error unless the same instances as before the kill are
// attached, and none has restarted its application.
func (d *demo) sameInstances(ctx context.Context) error {
	instances, err := d.cluster.Instances(ctx)
	if err != nil {
		return err
	}
	if len(instances) != len(d.starts) {
		return fmt.Errorf("%d of %d instances are attached", len(instances), len(d.starts))
	}
	for _, i := range instances {
		if starts, ok := d.starts[i.GetId()]; !ok || starts != i.GetChildStarts() {
			return fmt.Errorf("instance %s has restarted its application: %d starts before, %d now", i.GetId(), starts, i.GetChildStarts())
		}
	}
	return nil
}

// nextSteps prints how to use the running cluster from another terminal.
func (d *demo) nextSteps() {
	dir := d.cluster.Dir
	d.out.say("")
	d.out.say("The cluster keeps running. In another terminal:")
	d.out.say("")
	d.out.say("  export PATH=%s:$PATH XDG_CONFIG_HOME=%s XDG_STATE_HOME=%s", d.cluster.Bin,
		filepath.Join(dir, "config"), filepath.Join(dir, "state"))
	d.out.say("  cd %s", d.cluster.WorkDir)
	for _, args := range []string{"status", "logs -f", "exec -it -- sh", "config set GREETING=Hi", "up"} {
		d.out.say("  waypoint %s", args)
	}
	for _, n := range d.cluster.Nodes {
		if !n.Running() {
			d.out.say("  waypoint server run -data-dir=%s   # restarts %s", n.Data, n.Name)
		}
	}
	d.out.say("")
	d.out.say("Press Ctrl-C here to stop everything.")
}

// showUI runs the web UI until ctx ends, and prints its address.
func (d *demo) showUI(ctx context.Context) error {
	command := d.cluster.Command(ctx, "ui", "-no-open")
	command.Cancel = func() error { return command.Process.Signal(syscall.SIGTERM) }
	output, err := command.StdoutPipe()
	if err != nil {
		return err
	}
	if err := command.Start(); err != nil {
		return err
	}
	link, err := bufio.NewReader(output).ReadString('\n')
	if err == nil {
		d.out.say("")
		d.out.say("The web UI, for one browser: %s", strings.TrimSpace(link))
	}
	if ended := command.Wait(); ctx.Err() == nil {
		return fmt.Errorf("the web UI has ended: %w", errors.Join(err, ended))
	}
	return nil
}

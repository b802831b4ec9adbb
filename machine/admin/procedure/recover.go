package procedure

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"waypoint/api/machinepb"
	"waypoint/client"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/machine/admin/lifecycle"
	"waypoint/machine/admin/setup"
)

const (
	// recoveryFile on the remaining machine lists the lost machines while a recovery is unfinished. It tells a repeated command
	// that the cluster has its quorum from that recovery.
	recoveryFile = "/var/lib/waypoint-recovery"
	// newSwarmFile on the remaining machine says that the unfinished recovery has given up the old swarm.
	newSwarmFile = recoveryFile + "-new-swarm"
	// quorumLimit is longer than an election takes.
	quorumLimit = 8 * time.Second
	// runnerLimit is longer than a runner pauses between two attempts to connect.
	runnerLimit = time.Minute
	apiPort     = "9701"
)

// recovery makes a cluster of the only machine with a server that is left.
type recovery struct {
	*Session
	request lifecycle.RecoveryRequest
	host    *setup.Host
	workers map[string]*setup.Host // These machines are left too.
}

// RecoverOptions are the choices of "waypoint machine recover".
type RecoverOptions struct {
	Destination string // of the remaining machine, for ssh
	// AcceptLoss lets all data go on that may lack writes. IsAsked lets that data go on whose loss the plan has named,
	// because a person answers its question.
	AcceptLoss, IsAsked bool
	// Again is the command line that repeats the recovery with AcceptLoss.
	Again string
}

// Recover gives up the lost machines, and brings the cluster and its sites back on the remaining ones.
func Recover(ctx context.Context, s *Session, o RecoverOptions) (*Result, error) {
	r := &recovery{Session: s}
	if err := r.connectRemaining(ctx, o.Destination); err != nil {
		return nil, err
	}
	c, err := r.look(ctx)
	if err != nil {
		return nil, err
	}
	if r.request.Quorum && len(r.request.Begun) == 0 {
		renewal, err := r.findExpired(ctx, c)
		if err != nil {
			return nil, err
		}
		if len(renewal.expired) > 0 {
			return renewal.run(ctx, c)
		}
	}
	plan, err := lifecycle.PlanRecovery(c, r.request)
	if err != nil {
		return nil, err
	}
	name := r.request.Remaining
	question := fmt.Sprintf("Give up %s, and go on with %s?", strings.Join(plan.Lost, ", "), name)
	if plan.OnlySites {
		question = "Bring these sites back?"
	}
	if err := r.Confirm(ctx, plan.Summary, question); err != nil {
		return nil, err
	}
	present := plan
	if !plan.OnlySites {
		if c, present, err = r.recoverMachines(ctx, c, plan.Lost); err != nil {
			return nil, unfinished(err)
		}
	}
	sites := &siteRecovery{Session: s, accepts: func(id string) bool { return o.AcceptLoss || (o.IsAsked && plan.NamesLossOf(id)) }}
	if err := sites.run(ctx, c, present); err != nil {
		return nil, unfinished(err)
	}
	if len(sites.waiting) > 0 {
		r.todos = append(r.todos, &lifecycle.Todo{
			Text: fmt.Sprintf("This data may lack confirmed writes, so its sites stay down: %s. To go on with it, run:",
				strings.Join(sites.waiting, ", ")),
			Commands: []string{o.Again},
		})
	}
	// The files may be gone although this step fails. A repeated command then refuses, and would never print the result.
	if _, err := r.host.Run(ctx, "remove-files.sh", newSwarmFile, recoveryFile); err != nil {
		r.todos = append(r.todos, &lifecycle.Todo{
			Text:     fmt.Sprintf("%s: mark the recovery as finished: %v. On that machine, run as root:", name, err),
			Commands: []string{"rm -f " + newSwarmFile + " " + recoveryFile},
		})
	}
	if len(c.Members) > 1 {
		return r.result(plan.Summary, "The recovery has ended."), nil
	}
	return r.result(plan.Summary, fmt.Sprintf(`The cluster is recovered, and stops if %s fails. Add two machines with `+
		`"waypoint machine add". If your DNS host lists the lost addresses, remove those records.`, name)), nil
}

// connectRemaining connects to the machine, and makes sure that its server runs, which alone knows the cluster.
func (r *recovery) connectRemaining(ctx context.Context, destination string) (err error) {
	if r.host, err = r.connect(ctx, destination); err != nil {
		return err
	}
	system := r.host.System
	r.request.Remaining = system.Name
	if system.Node == nil {
		return errs.New(errs.Conflict, "%s has no server in %s: name the machine whose server is left. "+
			lifecycle.RestoreAdvice, destination, system.DataDir)
	}
	begun, err := r.host.Run(ctx, "read-file.sh", recoveryFile)
	if err != nil {
		return fmt.Errorf("%s: read %s: %w", system.Name, recoveryFile, err)
	}
	r.request.Begun = strings.Fields(begun)
	if !system.Server.Active {
		r.Progress(system.Name, "starting its server")
	}
	if _, err := r.host.Run(ctx, "start-last-server.sh", system.Program, system.DataDir, begun); err != nil {
		return fmt.Errorf("%s: start the server: %w", system.Name, err)
	}
	hostName, err := r.host.Shell.HostName(ctx)
	if err != nil {
		return err
	}
	// The context may only have the addresses of lost servers.
	return r.Cluster.Redial(AddAddrs(net.JoinHostPort(hostName, apiPort)))
}

// look returns what the remaining server knows, and finds out whether there is a quorum and which machines are on.
func (r *recovery) look(ctx context.Context) (*lifecycle.Cluster, error) {
	system := r.host.System
	r.Progress(system.Name, "asking its server")
	_, err := r.awaitCluster(client.WithStale(ctx), quorumLimit, func(*lifecycle.Cluster) string { return "" })
	if err != nil {
		return nil, fmt.Errorf(`%w; see "journalctl -u waypoint-server" on %s`, err, system.Name)
	}
	_, clusterID, err := r.openLocal(ctx)
	if err != nil {
		return nil, err
	}
	if clusterID != system.Node.ClusterID {
		return nil, errs.New(errs.Conflict, "%s belongs to another cluster than the one that you are logged in to: "+
			"choose its context with -context", system.Name)
	}
	limited, cancel := context.WithTimeout(ctx, quorumLimit)
	defer cancel()
	_, err = machinepb.NewMachineServiceClient(r.Cluster).GetSettings(limited, &machinepb.GetSettingsRequest{})
	r.request.Quorum = !IsUnanswered(err)
	c, err := r.readAll(client.WithStale(ctx))
	if err != nil {
		return nil, err
	}
	var others []*machinepb.Machine
	for _, status := range c.Machines {
		m := status.GetMachine()
		if m.GetName() != system.Name && !slices.Contains(r.request.Begun, m.GetName()) {
			others = append(others, m)
		}
	}
	if !r.request.Quorum || len(r.request.Begun) > 0 {
		r.Progress(system.Name, "looking whether the other machines are on")
		r.workers = r.reach(ctx, others...)
	}
	r.request.Reachable = slices.Sorted(maps.Keys(r.workers))
	r.request.Now = r.Now()
	if !r.request.Quorum || len(r.request.Begun) == 0 {
		return c, nil
	}
	if err := r.awaitRunners(ctx); err != nil {
		return nil, unfinished(err)
	}
	return r.readAll(ctx)
}

// awaitRunners waits for the runners of the remaining machines. A recovered server knows none until they connect again,
// and a plan without them would have neither the swarm nor the backups that they keep.
func (r *recovery) awaitRunners(ctx context.Context) error {
	lacks := func(c *lifecycle.Cluster, h *setup.Host) bool {
		return h.System.Runner.Enabled && c.Runner(h.System.Name) == nil
	}
	hosts := slices.AppendSeq([]*setup.Host{r.host}, maps.Values(r.workers))
	c, err := r.awaitCluster(ctx, runnerLimit, func(c *lifecycle.Cluster) string {
		for _, h := range hosts {
			if lacks(c, h) {
				return "the runner of " + h.System.Name + ` is not connected: see "systemctl status waypoint-runner" there`
			}
		}
		return ""
	})
	if errs.Is(err, errs.Deadline) && !lacks(c, r.host) {
		r.Progress("", err.Error()) // A broken worker must not prevent the recovery.
		return nil
	}
	return err
}

// recoverMachines returns the recovered cluster and its plan. The server may know more than it has shown without a quorum.
func (r *recovery) recoverMachines(
	ctx context.Context, c *lifecycle.Cluster, lost []string,
) (*lifecycle.Cluster, *lifecycle.Recovery, error) {
	if err := r.giveUp(ctx, c, lost); err != nil {
		return nil, nil, err
	}
	c, err := r.readAll(ctx)
	if err != nil {
		return nil, nil, err
	}
	request := lifecycle.RecoveryRequest{Remaining: r.request.Remaining, Quorum: true, Begun: lost, Now: r.Now()}
	plan, err := lifecycle.PlanRecovery(c, request)
	return c, plan, err
}

// giveUp repairs the servers and then the swarm, and removes the lost machines.
func (r *recovery) giveUp(ctx context.Context, c *lifecycle.Cluster, lost []string) error {
	if err := r.dropAddresses(c, lost); err != nil {
		return err
	}
	if !r.request.Quorum {
		if err := r.recoverServer(ctx, lost); err != nil {
			return err
		}
	}
	if c.HasSwarm() {
		if err := r.recoverSwarm(ctx, c, lost); err != nil {
			return err
		}
	}
	for _, name := range lost {
		if c.HasSwarm() {
			if err := r.expel(ctx, name, lost); err != nil {
				return err
			}
		}
		if err := r.forget(ctx, name); err != nil {
			return err
		}
	}
	return r.awaitRunners(ctx)
}

func (r *recovery) recoverServer(ctx context.Context, lost []string) error {
	system := r.host.System
	r.Progress(system.Name, "making its server a cluster of its own")
	printed, err := r.host.Run(ctx, "recover-server.sh",
		system.Program, system.DataDir, recoveryFile, strings.Join(lost, "\n"))
	if err != nil {
		return fmt.Errorf("%s: recover the server: %w", system.Name, err)
	}
	var result struct {
		Time        time.Time
		Unconfirmed []json.RawMessage
	}
	if err := json.Unmarshal([]byte(printed), &result); err != nil {
		return fmt.Errorf("%s: read the result of the recovery: %w", system.Name, err)
	}
	r.Progress(system.Name, fmt.Sprintf("its newest change is of %s UTC; %s may never have been confirmed",
		result.Time.UTC().Format(time.DateTime), amount.Count(len(result.Unconfirmed), "change")))
	_, err = r.awaitCluster(ctx, healthLimit, func(*lifecycle.Cluster) string { return "" })
	return err
}

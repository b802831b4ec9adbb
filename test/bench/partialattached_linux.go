package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/runnerpb"
	"waypoint/internal/wait"
	"waypoint/test/harness"
)

// tenants are an instance and a runner, whose servers get the faults.
type tenants struct {
	lan     *lan
	cluster *harness.Cluster
	output  wait.Buffer // of the instance
	trials  int
}

// measureAttached measures, from the start of a fault, how long the instance of that server takes to run with a new
// variable, and its runner to finish a job.
func (l *lan) measureAttached(ctx context.Context, c *harness.Cluster) (rows []row, _ error) {
	a := &tenants{lan: l, cluster: c}
	d, err := harness.Deploy(ctx, c, "attached")
	if err != nil {
		return nil, err
	}
	instance, err := d.StartInstance(&a.output, nil, "sh", "-c", `echo "has $WORD."; exec sleep 3600`)
	if err != nil {
		return nil, err
	}
	defer instance.Stop(10 * time.Second)

	running, stopRunner := context.WithCancel(ctx)
	runner := c.Command(running, "runner", "agent")
	if err := runner.Start(); err != nil {
		stopRunner()
		return nil, err
	}
	defer func() {
		stopRunner()
		_ = runner.Wait() // It ends by the signal.
	}()

	for _, fault := range partialFaults() {
		variable := row{name: "failover, " + fault.name + ": its instance has a new variable", unit: "s", bar: bar{neverAbove, 10}}
		job := row{name: "failover, " + fault.name + ": its runner has done a job", unit: "s", bar: bar{neverAbove, 10}}
		for range rounds {
			first, firstErr := a.try(ctx, fault, a.homeOfInstance, a.changeVariable)
			second, secondErr := a.try(ctx, fault, a.homeOfRunner, a.runJob)
			if err := errors.Join(firstErr, secondErr); err != nil {
				return rows, fmt.Errorf("%s: %w", fault.name, err)
			}
			variable.samples, job.samples = append(variable.samples, first), append(job.samples, second)
		}
		rows = append(rows, variable, job)
	}
	return rows, nil
}

// try gives a fault to the node whose ID home returns, and returns the seconds until use has succeeded.
func (a *tenants) try(
	ctx context.Context, fault partialFault, home func(context.Context) (string, error), use func(context.Context) error,
) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*clientsLimit)
	defer cancel()
	var victim, leader *harness.Node
	err := harness.Until(ctx, clientsLimit, func() error {
		if err := (own{a.cluster}).await(ctx); err != nil {
			return err
		}
		id, err := home(ctx)
		if err != nil {
			return err
		}
		if victim, err = harness.NodeByID(ctx, a.cluster, id); err != nil {
			return err
		}
		if leader, err = a.cluster.Leader(ctx); err == nil && leader == victim && !fault.hitsLeaders {
			_, err = a.cluster.Run(ctx, "operator", "raft", "transfer-leader")
			return errors.Join(err, errors.New("the victim leads"))
		}
		return err
	})
	if err != nil {
		return 0, err
	}

	began := time.Now()
	defer fault.begin(a.lan, a.serverOf(victim), a.serverOf(leader))()
	err = use(ctx)
	return time.Since(began).Seconds(), err
}

func (a *tenants) serverOf(n *harness.Node) server {
	return server{n.Pid(), a.lan.servers[slices.Index(a.cluster.Nodes, n)]}
}

func (a *tenants) homeOfInstance(ctx context.Context) (string, error) {
	instances, err := a.cluster.Instances(ctx)
	if len(instances) != 1 {
		return "", errors.Join(err, errors.New("the instance is not attached"))
	}
	return instances[0].GetNodeId(), nil
}

func (a *tenants) homeOfRunner(ctx context.Context) (string, error) {
	var list runnerpb.ListResponse
	err := a.cluster.Query(ctx, &list, "runner", "list")
	for _, r := range list.GetRunners() {
		if r.GetState() == runnerpb.State_STATE_ATTACHED {
			return r.GetNodeId(), nil
		}
	}
	return "", errors.Join(err, errors.New("the runner is not attached"))
}

func (a *tenants) changeVariable(ctx context.Context) error {
	a.trials++
	if _, err := a.cluster.Run(ctx, "config", "set", fmt.Sprint("WORD=", a.trials)); err != nil {
		return err
	}
	return harness.Until(ctx, clientsLimit, func() error {
		if !strings.Contains(a.output.String(), fmt.Sprintf("has %d.", a.trials)) {
			return errors.New("the instance lacks the new variable")
		}
		return nil
	})
}

func (a *tenants) runJob(ctx context.Context) error {
	_, err := a.cluster.Run(ctx, "build", "-remote")
	return err
}

package agent

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"waypoint/agent/leader/journal"
	"waypoint/api/journalpb"
	"waypoint/api/nodepb"
	"waypoint/database"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/session/exec"
)

// keepJournals registers the tasks that append the changes of workspaces to the bucket while this node leads.
func (a *Agent) keepJournals(store *state.Store) {
	a.journals = journal.New(journal.Config{
		Store:     store,
		Client:    a.bucket.Client,
		Link:      a.linkTo,
		RunAction: a.askForJournalAction,
		Now:       a.cluster.Consensus.Clock.Now,
		Logger:    a.logger.Named("journal"),
	})
	a.whileLeader("journal", a.journals.Run)
	a.whileLeader("journal pruning", a.journals.RunPruning)
}

// askForJournalAction has the home node of a database's member run an action there.
func (a *Agent) askForJournalAction(ctx context.Context, instanceID, action string) (string, error) {
	conn, err := a.cluster.Peers.Peer(a.node.Store.Read().Instance(instanceID).GetNodeId())
	if err != nil {
		return "", err
	}
	answer, err := nodepb.NewNodeServiceClient(conn).JournalAction(ctx, &nodepb.JournalActionRequest{InstanceId: instanceID, Action: action})
	return answer.GetOutput(), errs.FromStatus(err)
}

// runJournalAction runs an action of the journal in a member that is attached to this node.
func (a *Agent) runJournalAction(ctx context.Context, instanceID, action string) (string, error) {
	const limit = 5 * time.Second
	if action != database.ActionPeek && action != database.ActionSwitchWAL {
		return "", errs.New(errs.Invalid, "the journal has no action %q", action)
	}
	result, err := exec.Commands{Sessions: a.execs}.Run(ctx, instanceID, database.Command(action), limit)
	switch {
	case err != nil:
		return "", err
	case result.Late:
		return "", errs.New(errs.Conflict, "it has not answered within %s", limit)
	case result.Refused != "" || result.ExitCode != 0:
		reason := cmp.Or(result.Refused, strings.TrimSpace(result.Stderr), fmt.Sprint("exit code ", result.ExitCode))
		return "", errs.New(errs.Conflict, "%s", strings.ToValidUTF8(reason, "?"))
	}
	return strings.ToValidUTF8(result.Stdout, "?"), nil
}

// journalProgress asks the leader, which may be this node, how far the journals reach.
func (a *Agent) journalProgress(ctx context.Context) (list []*journalpb.Progress, err error) {
	if a.cluster.Consensus.Leading() != nil {
		return a.journals.Progress(), nil
	}
	err = a.cluster.Consensus.TryLeader(ctx, func(ctx context.Context, leader nodepb.NodeServiceClient) error {
		answer, err := leader.JournalProgress(ctx, &nodepb.JournalProgressRequest{})
		list = answer.GetWorkspaces()
		return errs.FromStatus(err)
	})
	return list, err
}

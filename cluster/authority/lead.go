package authority

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/nodepb"
	"waypoint/cluster/consensus"
	"waypoint/cluster/secrets"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/seal"
	"waypoint/protocol"
)

const (
	// retryAfter is the pause after a failure, such as a node that is down.
	retryAfter = 2 * time.Second
	// retryWhileFollowing is the shorter pause while nodes are still following the last step.
	retryWhileFollowing = 100 * time.Millisecond
	// askLimit bounds a call to another node.
	askLimit = 5 * time.Second
)

// errFollowing says that nodes answer, but have not followed the last step yet.
var errFollowing = errors.New("nodes have not followed the last step yet")

// lead is the leader task that takes the steps of a replacement. The progress is in the state, so the next
// leader continues where this leader stops.
func (a *Authority) lead(ctx context.Context, term *consensus.LeaderTerm) error {
	failures := 0
	for ctx.Err() == nil {
		changes := state.NewWatchSet()
		err := a.step(ctx, term, a.cfg.Secrets.Store.Read().Watch(changes))
		pause := retryWhileFollowing
		switch {
		case err == nil:
			failures = 0
			pause = state.NoTimeout
		case errors.Is(err, errFollowing):
			failures = 0
		default:
			// A single failure is expected, because nodes that follow a step close their connections.
			failures++
			if failures > 1 && ctx.Err() == nil {
				a.cfg.Logger.Warn("cannot replace the certificate authority yet", "error", err)
				pause = retryAfter
			}
		}
		changes.WaitTimeout(ctx, pause)
	}
	return nil
}

// step makes the next step, if there is one.
func (a *Authority) step(ctx context.Context, term *consensus.LeaderTerm, tx *state.Tx) (err error) {
	row := tx.Authority()
	command := &commandpb.AuthorityStep{Step: state.NextStep(row)}
	switch command.GetStep() {
	case commandpb.AuthorityStep_STEP_UNSPECIFIED:
		return nil
	case commandpb.AuthorityStep_STEP_TRUST:
		command.Next, err = a.next(tx)
		if err != nil || command.GetNext() == nil {
			return err
		}
	case commandpb.AuthorityStep_STEP_USE:
		next := protocol.Fingerprint(row.GetNext().GetCertificate())
		trustsNext := func(n *clusterpb.NodeAuthority) bool { return slices.Contains(n.GetTrusted(), next) }
		err = a.confirm(ctx, term, trustsNext)
	case commandpb.AuthorityStep_STEP_FINISH:
		current := protocol.Fingerprint(row.GetCurrent().GetCertificate())
		err = a.confirm(ctx, term, func(n *clusterpb.NodeAuthority) bool { return n.GetCertificate() == current })
	}
	if err != nil {
		return err
	}
	_, err = term.Apply(ctx, &commandpb.Command{Kind: &commandpb.Command_AuthorityStep{AuthorityStep: command}})
	if err != nil {
		return fmt.Errorf("make the next step: %w", err)
	}
	a.cfg.Logger.Info(progress(command.GetStep()))
	return nil
}

// progress says for the log what a step has done.
func progress(step commandpb.AuthorityStep_Step) string {
	switch step {
	case commandpb.AuthorityStep_STEP_TRUST:
		return "made the next certificate authority; it is used when all nodes trust it"
	case commandpb.AuthorityStep_STEP_USE:
		return "all nodes get certificates from the new certificate authority"
	}
	return "replaced the certificate authority: nodes do not trust the old one any more"
}

// next makes the next CA. It returns nil while other keys are being replaced, because the new CA's key must not
// be sealed with the old root key. The state changes when those keys are replaced, which wakes the leader task.
func (a *Authority) next(tx *state.Tx) (*commandpb.CA, error) {
	for _, name := range []string{state.RootKeySecret, state.GossipKeySecret, state.DeriveKeySecret} {
		if tx.SecretRow(name).GetReplace() {
			return nil, nil
		}
	}
	keys := a.cfg.Secrets.Keyring
	if id := seal.KeyOf(tx.Secret(state.RootKeySecret)); id != "" && id != keys.IDs()[0] {
		return nil, errFollowing // This node does not use the new root key yet.
	}
	current, err := a.cfg.Secrets.CA()
	if err != nil {
		return nil, err
	}
	next, err := current.Successor(a.cfg.ClusterID, a.cfg.Consensus.Clock.Now())
	if err != nil {
		return nil, err
	}
	return secrets.SealCA(keys, next)
}

// confirm returns an error unless all members have followed the last step.
func (a *Authority) confirm(
	ctx context.Context, term *consensus.LeaderTerm, follows func(*clusterpb.NodeAuthority) bool,
) error {
	members := a.cfg.Secrets.Store.Read().Nodes()
	var missing []string
	following := false
	for _, node := range a.ask(ctx, members) {
		if node.GetError() != "" {
			missing = append(missing, fmt.Sprintf("%s (%s)", node.GetName(), node.GetError()))
		}
		if !follows(node) {
			following = true
		}
	}
	if len(missing) > 0 {
		return errs.New(errs.Unavailable, "these nodes must confirm it: start them, or remove them: %s",
			strings.Join(missing, ", "))
	}
	if following {
		return errFollowing
	}
	// A node that has joined meanwhile may have got its certificate from a node that had not followed yet.
	// After the no-op, the state lists every such node.
	if _, err := term.Apply(ctx, consensus.Noop()); err != nil {
		return err
	}
	sameNode := func(a, b *clusterpb.Node) bool { return a.GetId() == b.GetId() }
	if !slices.EqualFunc(members, a.cfg.Secrets.Store.Read().Nodes(), sameNode) {
		return errFollowing
	}
	return nil
}

// ask returns which CAs these nodes use.
func (a *Authority) ask(ctx context.Context, nodes []*clusterpb.Node) []*clusterpb.NodeAuthority {
	all := make([]*clusterpb.NodeAuthority, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() {
			status, err := a.askOne(ctx, node.GetId())
			if err != nil {
				status = &clusterpb.NodeAuthority{Error: err.Error()}
			}
			status.Name = node.GetName()
			all[i] = status
		})
	}
	asking.Wait()
	return all
}

func (a *Authority) askOne(ctx context.Context, nodeID string) (*clusterpb.NodeAuthority, error) {
	if nodeID == a.cfg.NodeID {
		return a.cfg.Certificate.Status(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	conn, err := a.cfg.Peer(nodeID)
	if err != nil {
		return nil, err
	}
	resp, err := nodepb.NewNodeServiceClient(conn).Status(ctx, &nodepb.StatusRequest{})
	if err != nil {
		return nil, errs.FromStatus(err)
	}
	if resp.GetAuthority() == nil {
		return nil, errs.New(errs.Unavailable, "its release does not confirm it")
	}
	return resp.GetAuthority(), nil
}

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
	// soon is that pause while the nodes follow the last step.
	soon = 100 * time.Millisecond
	// askLimit bounds a call to another node.
	askLimit = 5 * time.Second
)

// errFollowing says that nodes answer, but have not followed the last step yet.
var errFollowing = errors.New("nodes have not followed the last step yet")

// lead is the leader task. It makes the steps of a replacement. They are in the state, so the next leader
// continues.
func (a *Authority) lead(ctx context.Context, term *consensus.LeaderTerm) error {
	failures := 0
	for ctx.Err() == nil {
		changes := state.NewWatchSet()
		err := a.step(ctx, term, a.cfg.Secrets.Store.Read().Watch(changes))
		pause := time.Duration(0)
		if err != nil {
			pause = soon
		}
		if err == nil || errors.Is(err, errFollowing) {
			failures = 0
		} else if failures++; failures > 1 && ctx.Err() == nil { // nodes that follow a step close connections
			a.cfg.Logger.Warn("cannot replace the certificate authority yet", "error", err)
			pause = retryAfter
		}
		if pause <= 0 {
			pause = state.NoTimeout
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
		if command.Next, err = a.next(tx); err != nil || command.GetNext() == nil {
			return err
		}
	case commandpb.AuthorityStep_STEP_USE:
		next := protocol.Fingerprint(row.GetNext().GetCertificate())
		err = a.confirm(ctx, term, func(n *clusterpb.NodeAuthority) bool { return slices.Contains(n.GetTrusted(), next) })
	case commandpb.AuthorityStep_STEP_FINISH:
		current := protocol.Fingerprint(row.GetCurrent().GetCertificate())
		err = a.confirm(ctx, term, func(n *clusterpb.NodeAuthority) bool { return n.GetCertificate() == current })
	}
	if err != nil {
		return err
	}
	if _, err := term.Apply(ctx, &commandpb.Command{Kind: &commandpb.Command_AuthorityStep{AuthorityStep: command}}); err != nil {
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

// next makes the next CA. It returns nil while other keys are replaced, of which the root key opens that of
// the CA: the state changes when that is done.
func (a *Authority) next(tx *state.Tx) (*commandpb.CA, error) {
	for _, name := range []string{state.RootKeySecret, state.GossipKeySecret, state.DeriveKeySecret} {
		if tx.SecretRow(name).GetReplace() {
			return nil, nil
		}
	}
	keys := a.cfg.Secrets.Keyring
	if id := seal.KeyOf(tx.Secret(state.RootKeySecret)); id != "" && id != keys.IDs()[0] {
		return nil, errFollowing // this node does not use the new root key yet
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
func (a *Authority) confirm(ctx context.Context, term *consensus.LeaderTerm, follows func(*clusterpb.NodeAuthority) bool) error {
	members := a.cfg.Secrets.Store.Read().Nodes()
	var missing []string
	following := false
	for _, node := range a.ask(ctx, members) {
		if node.GetError() != "" {
			missing = append(missing, fmt.Sprintf("%s (%s)", node.GetName(), node.GetError()))
		}
		following = following || !follows(node)
	}
	if len(missing) > 0 {
		return errs.New(errs.Unavailable, "these nodes must confirm it: start them, or remove them: %s", strings.Join(missing, ", "))
	}
	if following {
		return errFollowing
	}
	// A node that has joined meanwhile got its certificate from one that may not have followed then.
	if _, err := term.Apply(ctx, &commandpb.Command{Kind: &commandpb.Command_Noop{Noop: &commandpb.Noop{}}}); err != nil {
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

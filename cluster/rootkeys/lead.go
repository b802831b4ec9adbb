package rootkeys

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/cluster/consensus"
	"waypoint/cluster/secrets"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/seal"
)

const (
	// checkEvery is how often the leader looks for values that are sealed with an old key. A node
	// may have sealed a value before it knew of the new key.
	checkEvery = time.Minute
	// retryAfter is the pause after a failure, such as a node that is down.
	retryAfter = 5 * time.Second
	// maxReseal is the size in bytes at which a batch of resealed values is sent as one command.
	maxReseal = 128 << 10
)

// lead is the leader task. It replaces the root key on request, and then seals everything again.
// What it has done is in the state, so that the next leader continues.
func (k *Keys) lead(ctx context.Context, term *consensus.LeaderTerm) error {
	next := seal.New() // All nodes must have this key before it is used.
	for ctx.Err() == nil {
		changes := state.NewWatchSet()
		tx := k.cfg.Secrets.Store.Read().Watch(changes)
		pause := checkEvery
		err := k.replace(ctx, term, tx.SecretRow(state.RootKeySecret), next)
		if err == nil {
			err = k.replaceDerived(ctx, term, tx.SecretRow(state.DeriveKeySecret))
		}
		if err == nil {
			err = k.reseal(ctx, term)
		}
		if err != nil && ctx.Err() == nil {
			k.cfg.Logger.Warn("cannot replace the root key yet", "error", err)
			pause = retryAfter
		}
		if k.cfg.Secrets.Keyring.IDs()[0] == next.IDs()[0] {
			next = seal.New()
		}
		changes.WaitTimeout(ctx, pause)
	}
	return nil
}

// replace replaces the root key with next if row, the state's RootKeySecret, is marked for replacement.
func (k *Keys) replace(
	ctx context.Context, term *consensus.LeaderTerm, row *commandpb.Secret, next *seal.Keyring,
) error {
	if !row.GetReplace() {
		return nil
	}
	if err := k.distribute(ctx, term, next); err != nil {
		return err
	}
	sealed, err := next.Seal(nil, state.SecretAAD(state.RootKeySecret), "")
	if err != nil {
		return err
	}
	if _, err := term.Apply(ctx, secrets.Replacement(state.RootKeySecret, sealed)); err != nil {
		return fmt.Errorf("name the new key: %w", err)
	}
	k.cfg.Logger.Info("replaced the root key; everything is sealed again", "key", next.IDs()[0])
	return nil
}

// distribute gives a key to all members.
func (k *Keys) distribute(ctx context.Context, term *consensus.LeaderTerm, next *seal.Keyring) error {
	keyring, err := next.Marshal()
	if err != nil {
		return err
	}
	if err := k.add(keyring); err != nil {
		return err
	}
	members := k.cfg.Secrets.Store.Read().Nodes()
	var missing []string
	for _, node := range k.ask(ctx, members, keyring) {
		if !slices.Contains(node.GetKeys(), next.IDs()[0]) {
			missing = append(missing, fmt.Sprintf("%s (%s)", node.GetName(), node.GetError()))
		}
	}
	if len(missing) > 0 {
		return errs.New(errs.Unavailable, "these nodes must get the new key first: start them, or remove them: %s",
			strings.Join(missing, ", "))
	}
	// A node that has joined meanwhile may have got its keyring from a node that did not have the key yet.
	// After the no-op, the state lists every such node.
	if _, err := term.Apply(ctx, consensus.Noop()); err != nil {
		return err
	}
	sameNode := func(a, b *clusterpb.Node) bool { return a.GetId() == b.GetId() }
	if !slices.EqualFunc(members, k.cfg.Secrets.Store.Read().Nodes(), sameNode) {
		return errs.New(errs.Unavailable, "a node has joined or was removed meanwhile")
	}
	return nil
}

// replaceDerived replaces the key that others are derived from.
func (k *Keys) replaceDerived(ctx context.Context, term *consensus.LeaderTerm, row *commandpb.Secret) error {
	if !row.GetReplace() {
		return nil
	}
	if err := k.follow(k.cfg.Secrets.Store.Read()); err != nil {
		return err
	}
	command, err := k.cfg.Secrets.Replace(state.DeriveKeySecret)
	if err != nil {
		return err
	}
	_, err = term.Apply(ctx, command)
	return err
}

// reseal seals all values again with the current key that are sealed with older keys.
func (k *Keys) reseal(ctx context.Context, term *consensus.LeaderTerm) error {
	tx := k.cfg.Secrets.Store.Read()
	if err := k.follow(tx); err != nil {
		return err
	}
	ids := k.cfg.Secrets.Keyring.IDs()
	if len(ids) == 1 {
		return nil
	}
	command := &commandpb.Reseal{}
	flush := func() error {
		if len(command.GetValues()) == 0 {
			return nil
		}
		_, err := term.Apply(ctx, &commandpb.Command{Kind: &commandpb.Command_Reseal{Reseal: command}})
		command = &commandpb.Reseal{}
		return err
	}
	var failed error
	for aad, sealed := range tx.Sealed() {
		if seal.KeyOf(sealed) == ids[0] {
			continue
		}
		plain, err := k.cfg.Secrets.Keyring.Open(sealed, aad)
		if err != nil {
			failed = fmt.Errorf("open %s: %w", aad, err) // The other values can still be sealed again.
			continue
		}
		again, err := k.cfg.Secrets.Keyring.Seal(plain, aad, string(sealed))
		if err != nil {
			return err
		}
		command.Values = append(command.Values, &commandpb.Resealed{Before: state.SealedID(sealed), Sealed: again})
		if proto.Size(command) >= maxReseal {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	if err := flush(); err != nil {
		return err
	}
	return failed
}

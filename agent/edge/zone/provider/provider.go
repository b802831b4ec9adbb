package provider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent/edge/zone"
	"waypoint/agent/leader"
	"waypoint/api/clusterpb"
	"waypoint/api/nodepb"
	"waypoint/fsm/state"
	"waypoint/internal/backoff"
	"waypoint/internal/redact"
	"waypoint/internal/shorten"
)

const (
	// recheck is how often the records are read while no server changes. Each name takes two requests, and
	// Cloudflare allows 1,200 in five minutes.
	recheck     = 2 * time.Minute
	firstRetry  = 2 * time.Second
	callTimeout = 30 * time.Second
	maxError    = 1 << 10 // bytes that are kept of the reason for a failure
)

// record is a DNS record. Its name is absolute and has no final dot, and a text has no quotes.
type record struct{ name, kind, value string }

// backend is the interface of one provider. It is not safe for concurrent use.
type backend interface {
	list(ctx context.Context, name string) ([]record, error)
	add(ctx context.Context, r record) error
	remove(ctx context.Context, r record) error
}

// Provider is the task. Every node has one, and the leader runs it.
type Provider struct {
	names   []string
	store   *state.Store
	logger  hclog.Logger
	secrets *redact.Writer
	status  atomic.Pointer[nodepb.DNSProviderStatus]

	mu      sync.Mutex // is held during calls of the backend
	backend backend
}

// New returns the task for valid settings. If they name no provider, the task must not run.
func New(s Settings, store *state.Store, logger hclog.Logger) *Provider {
	p := &Provider{names: s.names(), store: store, logger: logger, secrets: redact.New(io.Discard)}
	p.secrets.Hide([]string{s.Token})
	if s.Provider == Cloudflare {
		p.backend = &cloudflareAPI{settings: s}
	} else if s.Provider != "" {
		p.backend = program{path: s.Provider, token: s.Token}
	}
	return p
}

// Status returns the result of the leader's last update, or nil. A node that lacks its program reports that even
// while it does not lead.
func (p *Provider) Status() *nodepb.DNSProviderStatus {
	if program, ok := p.backend.(program); ok {
		if err := program.check(); err != nil {
			return &nodepb.DNSProviderStatus{Error: err.Error(), FailedNames: p.names}
		}
	}
	return p.status.Load()
}

// Run works as the leader until ctx ends.
func (p *Provider) Run(ctx context.Context, _ leader.Term) error {
	defer p.status.Store(nil)
	retry := backoff.New(firstRetry, recheck)
	for ctx.Err() == nil {
		watch := state.NewWatchSet()
		tx := p.store.Read()
		status := p.update(ctx, tx.Meta().ClusterID, tx.Watch(watch).Nodes())
		if ctx.Err() != nil {
			break
		}
		p.status.Store(status)
		wait := recheck
		if status.GetError() == "" {
			retry.Reset()
		} else {
			wait = retry.Next()
			p.logger.Warn("cannot update the DNS provider, retrying", "error", status.GetError())
		}
		watch.WaitTimeout(ctx, wait)
	}
	return ctx.Err()
}

// update makes all names lead to the servers that are up. A name that fails does not keep back the others.
func (p *Provider) update(ctx context.Context, clusterID string, nodes []*clusterpb.Node) *nodepb.DNSProviderStatus {
	status := &nodepb.DNSProviderStatus{}
	up := slices.DeleteFunc(slices.Clone(nodes), func(n *clusterpb.Node) bool { return !zone.Listed(n) })
	if program, ok := p.backend.(program); ok && len(up) > 0 {
		if err := p.call(ctx, func(ctx context.Context) error { return program.announce(ctx, up) }); err != nil {
			status.Error = "announce the servers that are up: " + err.Error()
		}
	}
	for _, name := range p.names {
		set := addressSet{provider: p, name: name, clusterID: clusterID}
		if err := set.update(ctx, zone.PublicAddrs(nodes...), zone.PublicAddrs(up...)); err != nil {
			status.Error = cmp.Or(status.Error, err.Error())
			status.FailedNames = append(status.FailedNames, name)
		}
	}
	return status
}

// Keeps reports whether exactly this name, which may be a wildcard, is in the settings.
func (p *Provider) Keeps(name string) bool { return slices.Contains(p.names, name) }

// SetChallenge adds or removes the TXT record with the answer to a DNS-01 challenge. It does nothing unless the
// record belongs to a name in the settings.
func (p *Provider) SetChallenge(ctx context.Context, name, answer string, present bool) error {
	isFor := func(kept string) bool { return state.ChallengeName(strings.TrimPrefix(kept, "*.")) == name }
	if !slices.ContainsFunc(p.names, isFor) {
		return nil
	}
	challenge := record{name, "TXT", answer}
	found, err := p.list(ctx, name)
	if err != nil || slices.Contains(found, challenge) == present {
		return err
	}
	if present {
		return p.add(ctx, challenge)
	}
	return p.remove(ctx, challenge)
}

func (p *Provider) list(ctx context.Context, name string) (found []record, err error) {
	err = p.call(ctx, func(ctx context.Context) (err error) {
		found, err = p.backend.list(ctx, name)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the records of %s: %w", name, err)
	}
	return found, nil
}

func (p *Provider) add(ctx context.Context, r record) error {
	if err := p.call(ctx, func(ctx context.Context) error { return p.backend.add(ctx, r) }); err != nil {
		return fmt.Errorf("add the record %s %s %s: %w", r.name, r.kind, r.value, err)
	}
	p.logger.Info("added a DNS record", "name", r.name, "type", r.kind, "value", r.value)
	return nil
}

func (p *Provider) remove(ctx context.Context, r record) error {
	if err := p.call(ctx, func(ctx context.Context) error { return p.backend.remove(ctx, r) }); err != nil {
		return fmt.Errorf("remove the record %s %s %s: %w", r.name, r.kind, r.value, err)
	}
	p.logger.Info("removed a DNS record", "name", r.name, "type", r.kind, "value", r.value)
	return nil
}

// call runs one call of the backend at a time, and keeps the token out of its error.
func (p *Provider) call(ctx context.Context, fn func(context.Context) error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	ctx, cancel := context.WithTimeoutCause(ctx, callTimeout, fmt.Errorf("it took longer than %s", callTimeout))
	defer cancel()
	if err := fn(ctx); err != nil {
		return errors.New(shorten.Prefix(strings.ToValidUTF8(p.secrets.Text(err.Error()), "?"), maxError))
	}
	return nil
}

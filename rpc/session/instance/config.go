package instance

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/api/entrypointpb"
	"waypoint/fsm/state"
	"waypoint/internal/signals"
)

// downConfigField is the number of Down's field config.
const downConfigField = 2

// group is the attached instances of one deployment. They all get the same
// configuration, which is decrypted and encoded once.
type group struct {
	registry *Registry
	id       string // id of the deployment
	app      *apppb.Ref
	end      context.CancelFunc
	ctx      context.Context // ends with the group

	mu      sync.Mutex // taken after Registry.mu if both are needed
	members map[*attachment]struct{}
	current *encodedConfig      // the last configuration that could be built; nil if there is none
	network string              // the network of the members; empty if they are in none
	names   *entrypointpb.Down  // the names that were sent last; nil until a member needs them
	sleep   *entrypointpb.Sleep // the newest order; nil until there is one

	// What current was built from.
	vars     []*configpb.Variable
	policy   *configpb.Policy
	restarts uint64 // the number of restarts that users have requested
	isOver   bool   // the deployment's command must not be started again
}

// encodedConfig is a configuration as it is sent.
type encodedConfig struct {
	configVersion
	message *entrypointpb.Down
}

// configVersion identifies a configuration, and says how current it is.
type configVersion struct {
	hash  string
	epoch string
	index uint64 // index of the newest state that is known to have this configuration
}

// subscribe sends the instance its deployment's configuration, unless it has that configuration
// already, and every newer one from then on. If this node lags behind the configuration
// that the instance has, it waits rather than send an older one.
func (r *Registry) subscribe(ctx context.Context, a *attachment, have *entrypointpb.HaveConfig, app *apppb.Ref) {
	a.have = configVersion{hash: string(have.GetHash()), epoch: have.GetEpoch(), index: have.GetIndex()}
	if have != nil {
		a.out.setReady()
	}
	epoch, index := r.cfg.Node.Store.Index()
	caughtUp := epoch > have.GetEpoch() || (epoch == have.GetEpoch() && index >= have.GetIndex())
	if have == nil || caughtUp {
		r.join(a, app)
		return
	}
	r.life.Go(func() {
		if r.cfg.Node.Store.WaitIndex(ctx, have.GetEpoch(), have.GetIndex()) == nil {
			r.join(a, app)
		}
	})
}

// join adds the attachment to its deployment's group, and makes the group if there is none.
func (r *Registry) join(a *attachment, app *apppb.Ref) {
	r.mu.Lock()
	if a.left {
		r.mu.Unlock()
		return
	}
	g := r.groups[a.deployment]
	if g == nil {
		ctx, end := context.WithCancel(r.life.Context())
		g = &group{registry: r, id: a.deployment, app: app, ctx: ctx, end: end, members: map[*attachment]struct{}{}}
		r.groups[a.deployment] = g
		r.life.Go(func() { g.watch(ctx) })
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	r.mu.Unlock()
	g.members[a] = struct{}{}
	g.joinNames(a)
	g.joinSleep(a)
	// The files of a database's members also depend on the version of the node protocol, which cannot be watched. They
	// must be current when a member starts.
	tx := r.cfg.Node.Store.Read()
	if g.current == nil || g.current.index < a.have.index || tx.Deployment(g.id).GetDatabase() {
		g.refresh(tx)
	}
	if g.current != nil {
		a.sendConfig(g.current)
	}
	a.out.setReady()
}

// unsubscribe takes the attachment out of its group. The group ends with its last member.
func (r *Registry) unsubscribe(a *attachment) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a.left = true
	g := r.groups[a.deployment]
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.members, a)
	if len(g.members) == 0 {
		g.end()
		delete(r.groups, g.id)
	}
}

// watch sends every change of the configuration and of sleep to the members.
func (g *group) watch(ctx context.Context) {
	for {
		changes := state.NewWatchSet()
		g.mu.Lock()
		tx := g.registry.cfg.Node.Store.Read().Watch(changes)
		g.refresh(tx)
		recheck := g.refreshSleep(tx)
		g.mu.Unlock()
		changes.WaitTimeout(ctx, recheck)
		if ctx.Err() != nil {
			return
		}
	}
}

// refresh updates current to what tx says, and sends it to all members if it has
// changed. The caller holds mu.
//
// If any part of the configuration cannot be built, the last good configuration stays whole,
// because nobody has asked for half a change. Instances that join get the last good one too. If this
// node has never built one for the deployment, it sends none. The instance then keeps what
// it has, or starts without configuration after its timeout, as if no server
// could be reached.
func (g *group) refresh(tx *state.Tx) {
	if tx.Deployment(g.id).GetDatabase() {
		g.refreshDatabase(tx)
		return
	}
	vars, index := tx.EffectiveConfig(g.app, g.id)
	policy := tx.ConfigPolicy(g.app.GetProject(), g.app.GetApp())
	deployment := tx.Deployment(g.id)
	restarts := deployment.GetRestarts()
	epoch := tx.Meta().Epoch
	if c := g.current; c != nil && c.epoch == epoch {
		if index < c.index {
			return // Another goroutine has read a newer state.
		}
		sameDeployment := restarts == g.restarts && deployment.IsOver() == g.isOver
		if slices.Equal(vars, g.vars) && proto.Equal(policy, g.policy) && sameDeployment {
			c.index = index
			return
		}
	}
	content := &entrypointpb.Config{Restarts: restarts, Completed: deployment.IsOver()}
	err := cmp.Or(g.addVariables(content, vars), addPolicy(content, policy))
	if deployment.IsTask() {
		content.Reload = entrypointpb.Reload_RELOAD_NEXT_START // A restart would run the task twice.
	}
	if g.publish(content, err, epoch, index) {
		g.vars = vars
		g.policy = policy
		g.restarts = restarts
		g.isOver = content.GetCompleted()
	}
}

// refreshDatabase is refresh for the deployment of a database.
func (g *group) refreshDatabase(tx *state.Tx) {
	content, err := g.registry.cfg.MemberConfig(tx, g.id)
	meta := tx.Meta()
	if c := g.current; c != nil && c.epoch == meta.Epoch && c.index > meta.Index {
		return // Another goroutine has read a newer state.
	}
	g.publish(content, err, meta.Epoch, meta.Index)
}

// publish sends a configuration to all members, and reports whether it did. If building the configuration has
// failed with err, publish only logs the error.
func (g *group) publish(content *entrypointpb.Config, err error, epoch string, index uint64) bool {
	var next *encodedConfig
	if err == nil {
		next, err = encode(content, epoch, index)
	}
	if err != nil {
		g.registry.cfg.Node.Logger.Error("cannot build the configuration: instances keep the last one",
			"project", g.app.GetProject(), "app", g.app.GetApp(), "workspace", g.app.GetWorkspace(), "error", err)
		return false
	}
	g.current = next
	for a := range g.members {
		a.sendConfig(next)
	}
	return true
}

// encode encodes a configuration once for all instances. The bytes are stored as the unknown fields of a Down
// message, so that sending it encodes nothing again.
func encode(content *entrypointpb.Config, epoch string, index uint64) (*encodedConfig, error) {
	deterministic := proto.MarshalOptions{Deterministic: true}
	encoded, err := deterministic.Marshal(content)
	if err != nil {
		return nil, fmt.Errorf("encode configuration: %w", err)
	}
	hash := sha256.Sum256(encoded)
	content.Epoch = epoch
	content.Index = index
	content.Hash = hash[:]
	encoded, err = deterministic.Marshal(content)
	if err != nil {
		return nil, fmt.Errorf("encode configuration: %w", err)
	}
	if n := len(encoded); n > state.MaxConfig {
		return nil, fmt.Errorf(
			"the configuration has %d bytes and may have at most %d: make values smaller, or delete some",
			n, state.MaxConfig)
	}
	down := &entrypointpb.Down{}
	field := protowire.AppendTag(nil, downConfigField, protowire.BytesType)
	down.ProtoReflect().SetUnknown(protowire.AppendBytes(field, encoded))
	return &encodedConfig{
		configVersion: configVersion{hash: string(hash[:]), epoch: epoch, index: index},
		message:       down,
	}, nil
}

// addVariables adds each variable to the environment or to the files.
func (g *group) addVariables(content *entrypointpb.Config, vars []*configpb.Variable) error {
	for _, v := range vars {
		value, err := g.registry.cfg.Open(v.GetSealed(), state.ConfigAAD(v.GetScope(), v.GetName()))
		if err != nil {
			return fmt.Errorf("decrypt variable %s: %w", v.GetName(), err)
		}
		file := v.GetFile()
		if file == nil {
			content.Variables = append(content.Variables, &entrypointpb.EnvVar{Name: v.GetName(), Value: string(value)})
			continue
		}
		content.Files = append(content.Files, &entrypointpb.ConfigFile{
			Name:    v.GetName(),
			Path:    file.GetPath(),
			Mode:    file.GetMode(),
			Owner:   file.GetOwner(),
			Content: string(value),
		})
	}
	slices.SortFunc(content.Files, func(a, b *entrypointpb.ConfigFile) int {
		return strings.Compare(a.GetPath(), b.GetPath())
	})
	return nil
}

// addPolicy adds what an instance needs to know of the policy.
func addPolicy(content *entrypointpb.Config, policy *configpb.Policy) error {
	switch reload := policy.GetReload(); reload {
	case configpb.Reload_RELOAD_UNSPECIFIED, configpb.Reload_RELOAD_RESTART:
		content.Reload = entrypointpb.Reload_RELOAD_RESTART
	case configpb.Reload_RELOAD_SIGNAL:
		number, known := signals.Number(policy.GetSignal())
		if !known {
			return fmt.Errorf("this node does not know the signal %q of the policy", policy.GetSignal())
		}
		content.Reload = entrypointpb.Reload_RELOAD_SIGNAL
		content.Signal = int32(number)
	case configpb.Reload_RELOAD_NEXT_START:
		content.Reload = entrypointpb.Reload_RELOAD_NEXT_START
	default:
		return fmt.Errorf("this node does not know the reload %d of the policy", reload)
	}
	return nil
}

// sendConfig sends a configuration, unless the instance has it or a newer one.
// The caller holds the group's mutex.
func (a *attachment) sendConfig(c *encodedConfig) {
	isOlder := c.epoch < a.have.epoch || (c.epoch == a.have.epoch && c.index < a.have.index)
	if isOlder {
		return
	}
	known := a.have.hash == c.hash
	a.have = c.configVersion
	if !known {
		a.out.setConfig(c.message)
	}
}

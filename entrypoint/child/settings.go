package child

import (
	"bytes"
	"slices"
	"syscall"

	"waypoint/api/entrypointpb"
	"waypoint/entrypoint/files"
)

// settings are what a configuration means for the child.
type settings struct {
	source *entrypointpb.Config // nil without a configuration
	hash   []byte               // the hash of the configuration as it was received; nil without a configuration
	env    []string
	files  []*entrypointpb.ConfigFile
	reload entrypointpb.Reload
	signal syscall.Signal

	restarts uint64 // how many restarts users have requested
}

// equal reports whether two settings give a child the same environment and
// files. The hash cannot tell: it also covers the reload policy, and the same
// configuration may come back with another one.
func (s *settings) equal(other *settings) bool {
	return slices.Equal(s.env, other.env) && slices.EqualFunc(s.files, other.files, files.Equal)
}

// configTracker knows which configuration is wanted and which one the child
// has. It only decides; the supervisor acts.
type configTracker struct {
	// base is the container's environment without a configuration.
	base *settings
	// latest is the configuration that was received last, or base before the first.
	latest *settings
	// current is what the child was started with, and any newer files that it has got since. It is nil before the
	// first start.
	current *settings
	// notified is what the child was last started with or signaled for.
	notified *settings
	// failed is set while no child can be started with latest.
	failed *settings
	// restarts is the value that latest.restarts had when the child was last started.
	restarts uint64
	// cannotRestart is set if a restart would end the child for good, or has had no effect.
	cannotRestart bool
	// explained is the newest configuration for which the log says so.
	explained *settings

	reported *entrypointpb.ChildState // the state that was reported last
}

func newConfigTracker(env []string) *configTracker {
	base := &settings{env: env}
	return &configTracker{base: base, latest: base, reported: &entrypointpb.ChildState{}}
}

// settingsOf returns the settings of a configuration, and the names of variables that no environment can hold.
func (c *configTracker) settingsOf(config *entrypointpb.Config) (_ *settings, invalid []string) {
	s := &settings{
		source:   config,
		hash:     config.GetHash(),
		files:    config.GetFiles(),
		reload:   config.GetReload(),
		signal:   syscall.Signal(config.GetSignal()),
		restarts: config.GetRestarts(),
	}
	if s.hash == nil {
		s.hash = []byte{}
	}
	s.env, invalid = Environ(c.base.env, config.GetVariables())
	return s, invalid
}

// receive makes a configuration the latest one. It returns the names of
// variables that no environment can hold.
func (c *configTracker) receive(config *entrypointpb.Config) (invalid []string) {
	next, invalid := c.settingsOf(config)
	if !c.received() {
		c.restarts = next.restarts // earlier requests were for earlier processes
	}
	c.latest = next
	if c.failed != nil && !c.failed.equal(next) {
		c.failed = nil
	}
	if c.current != nil && c.current.equal(next) && !c.restartRequested() {
		// Nothing changes for the child, so report it as up to date.
		current := *c.current
		current.hash = next.hash
		c.current = &current
	}
	return invalid
}

// received reports whether there is a configuration.
func (c *configTracker) received() bool { return c.latest != c.base }

// childStarted records what a child was started with.
func (c *configTracker) childStarted(with *settings) {
	c.current = with
	c.notified = with
	c.restarts = c.latest.restarts
}

// childSignaled records that the child has the files of some settings and was
// signaled for them.
func (c *configTracker) childSignaled(with *settings) {
	current := *c.current
	current.files = with.files
	if current.equal(with) && !c.restartRequested() {
		current.hash = with.hash
	}
	c.current = &current
	c.notified = with
}

// needsRestart reports whether the child has to be restarted for the latest
// configuration, once a restart is granted.
func (c *configTracker) needsRestart() bool { return c.isOutdated() && !c.cannotRestart }

// isOutdated reports whether the policy or a user asks for a restart.
func (c *configTracker) isOutdated() bool {
	return c.restartRequested() || c.latest.reload == entrypointpb.Reload_RELOAD_RESTART && c.differs(c.current)
}

// restartRequested reports whether a user has requested a restart since the child was
// started.
func (c *configTracker) restartRequested() bool {
	return c.current != nil && c.restarts != c.latest.restarts
}

// restartReason says why the child has to be restarted.
func (c *configTracker) restartReason() string {
	if c.restartRequested() {
		return "restart requested"
	}
	return "configuration changed"
}

// needsSignal reports whether the child has to be signaled for the latest
// configuration.
func (c *configTracker) needsSignal() bool {
	return c.latest.reload == entrypointpb.Reload_RELOAD_SIGNAL && c.differs(c.notified)
}

func (c *configTracker) differs(from *settings) bool {
	return c.received() && from != nil && c.failed == nil && !c.latest.equal(from)
}

// addTo adds to a child's state which configuration it has and which one it
// waits for.
func (c *configTracker) addTo(state *entrypointpb.ChildState) *entrypointpb.ChildState {
	state.ConfigHash, state.RestartWanted = c.hashes()
	c.reported = state
	return state
}

// changed reports whether addTo would now add something else than last time.
func (c *configTracker) changed() bool {
	current, wanted := c.hashes()
	return !bytes.Equal(current, c.reported.GetConfigHash()) || !bytes.Equal(wanted, c.reported.GetRestartWanted())
}

// hashes returns the hash of the configuration that the child has, and of the
// one that it has to be restarted for.
func (c *configTracker) hashes() (current, wanted []byte) {
	if c.current != nil {
		current = c.current.hash
	}
	if c.needsRestart() {
		wanted = c.latest.hash
	}
	return current, wanted
}

package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent/archiver"
	"waypoint/agent/edge/zone/provider"
	"waypoint/agent/leader/rollout"
	"waypoint/cluster"
	"waypoint/errs"
	"waypoint/fsm"
	"waypoint/internal/headtail"
	"waypoint/internal/logs/history"
	"waypoint/rpc/serve"
)

// The defaults of a node's first start. Later starts repeat what the data
// directory remembers.
const (
	DefaultAddr       = ":9701"
	DefaultGossipAddr = ":9703"
	DefaultProfile    = "lan"
)

// Config says how a node runs. Addresses are host:port. An empty host listens on every
// interface, and port 0 lets the system choose. A setting that is left empty has the value
// of the node's last start, or the default at its first start.
type Config struct {
	DataDir string
	Name    string // the node's name for people, unique in the cluster; at first the host's name

	Addr            string // where the node listens for the API, for calls of other nodes and for Raft
	Advertise       string // the address that others dial, if it is not Addr
	GossipAddr      string // where the node listens for gossip, by TCP and UDP
	GossipAdvertise string // the address that others dial for gossip, if it is not GossipAddr
	RetryJoin       string // API addresses, separated by commas, at which to look for nodes whose addresses changed
	URL             URLConfig
	HTTP            HTTPConfig
	DNSProvider     provider.Settings
	TokenCalls      uint // calls per second that the node takes from each token; the default is DefaultTokenCalls

	Profile  string // the timers of the cluster: "lan" or "wan"
	LogStore string // what the Raft log is kept in: one of LogStores
	// StateLimit is the size of the state, in MiB, from which on this node accepts no new objects
	// while it leads. Zero means DefaultStateLimit.
	StateLimit    uint
	SnapshotAfter uint // log entries after which a snapshot is taken; at first 16,384
	// SnapshotEvery is how often the node checks whether the log has SnapshotAfter new entries. Each check
	// comes after this time, or after up to twice this time. At first it is 2 minutes.
	SnapshotEvery time.Duration
	Archives      archiver.Settings // the snapshot archives that the node saves by itself

	Audit   AuditConfig
	History history.Limits // how much the node keeps of the log lines of apps
	Drains  DrainConfig

	// Bootstrap, JoinToken and Restore are the three ways to fill an empty data directory.
	Bootstrap bool   // make a new cluster
	JoinToken string // join the cluster that has issued this token
	Restore   string // restore a cluster of which no node is left from this snapshot archive
	Keyring   string // the file with the root keyring that opens the secrets in Restore
	// JoinTimeout is the time after which a node makes no further attempt to join. Zero means never.
	JoinTimeout time.Duration

	// RecentLog has a copy of the node's log, for bug reports. It may be nil.
	RecentLog *headtail.Buffer

	// Fatal is called with an error after which this process must not go on. Run returns the error
	// too, if Run can still return. Fatal must not block.
	Fatal func(error)
	// Restarts is the timing of restarts for a new configuration. Only tests set it, to the same
	// value on all nodes.
	Restarts rollout.Timing
}

// DefaultStateLimit is the default of Config.StateLimit.
const DefaultStateLimit = fsm.DefaultMaxState >> 20

// DefaultTokenCalls is the default of Config.TokenCalls.
const DefaultTokenCalls = serve.DefaultTokenCalls

// Profiles lists the timing profiles.
func Profiles() []string { return []string{"lan", "wan"} }

// LogStores lists what the Raft log can be kept in. The first entry is the default of a new node.
func LogStores() []string { return cluster.LogStores() }

// SettingError is a wrong value of one setting.
type SettingError struct {
	Flag    string // the flag of "waypoint server run", without the dash
	Value   string
	Problem string // what is wrong, and what to do
}

func (e *SettingError) Error() string { return fmt.Sprintf("-%s=%s: %s", e.Flag, e.Value, e.Problem) }

// ports returns the settings of the ports that package cluster remembers but does not use itself.
func (c Config) ports() cluster.Ports {
	return cluster.Ports{
		HTTP:        c.HTTP.Addr,
		URL:         c.URL.Addr,
		URLHTTP:     c.URL.HTTPAddr,
		URLProxies:  c.URL.Proxies,
		DNS:         c.URL.DNSAddr,
		PublicAddrs: c.URL.PublicAddrs,
	}
}

// Validate returns every mistake in c, joined into one error.
func (c Config) Validate() error {
	var all []error
	for _, mistake := range c.Mistakes() {
		all = append(all, mistake)
	}
	return errors.Join(all...)
}

// Mistakes returns every mistake in c.
func (c Config) Mistakes() []*SettingError {
	var mistakes []*SettingError
	wrong := func(flag, value, problem string) {
		mistakes = append(mistakes, &SettingError{Flag: flag, Value: value, Problem: problem})
	}
	checkAddr := func(flag, value string) {
		if _, _, err := net.SplitHostPort(value); err != nil && value != "" {
			wrong(flag, value, "use host:port")
		}
	}
	if c.DataDir == "" {
		wrong("data-dir", "", "the data directory is missing")
	}
	if c.Bootstrap && c.JoinToken != "" {
		wrong("bootstrap", "true", "-bootstrap makes a new cluster and -join-token joins one: give only one of them")
	}
	if c.Restore != "" && (c.Bootstrap || c.JoinToken != "") {
		wrong("restore", c.Restore,
			"-restore makes the first node of a restored cluster: leave -bootstrap and -join-token out")
	}
	if (c.Restore == "") != (c.Keyring == "") {
		wrong("keyring", c.Keyring, "restoring needs both the archive (-restore) and root.keyring "+
			"from the data directory of one of its nodes (-keyring)")
	}
	if c.Profile != "" && !slices.Contains(Profiles(), c.Profile) {
		wrong("profile", c.Profile, "use "+strings.Join(Profiles(), " or "))
	}
	if c.LogStore != "" && !slices.Contains(LogStores(), c.LogStore) {
		wrong("log-store", c.LogStore, "use "+strings.Join(LogStores(), " or "))
	}
	if c.SnapshotEvery != 0 && c.SnapshotEvery < time.Second {
		wrong("snapshot-every", c.SnapshotEvery.String(), "use at least 1s")
	}
	c.archiveMistakes(wrong)
	c.logMistakes(wrong)
	c.DNSProvider.Check(wrong)
	if (c.HTTP.Cert == "") != (c.HTTP.Key == "") {
		wrong("http-cert", c.HTTP.Cert, "a certificate needs its key: give both -http-cert and -http-key, or neither")
	}
	if c.HTTP.Addr != PortOff {
		checkAddr("http-addr", c.HTTP.Addr)
	}
	if c.URL.Addr != PortOff {
		checkAddr("url-addr", c.URL.Addr)
	}
	if c.URL.HTTPAddr != PortOff {
		checkAddr("url-http-addr", c.URL.HTTPAddr)
	}
	if _, err := parseProxies(c.URL.Proxies); err != nil {
		wrong("url-proxies", c.URL.Proxies, err.Error())
	}
	if c.URL.DNSAddr != PortOff {
		checkAddr("dns-addr", c.URL.DNSAddr)
	}
	if _, err := parsePublicAddrs(c.URL.PublicAddrs); err != nil {
		wrong("public-addr", c.URL.PublicAddrs, err.Error())
	}
	checkAddr("addr", c.Addr)
	checkAddr("advertise", c.Advertise)
	checkAddr("gossip-addr", c.GossipAddr)
	checkAddr("gossip-advertise", c.GossipAdvertise)
	if err := cluster.CheckRetryJoin(c.RetryJoin); err != nil {
		wrong("retry-join", c.RetryJoin, err.Error())
	}
	return mistakes
}

// checkFirstStart returns an error if the node could not load its certificate, write its audit log or listen
// on its ports. It checks nothing if the data directory is not empty, because Bootstrap and Join report that mistake.
func (c Config) checkFirstStart(ctx context.Context) error {
	if entries, err := os.ReadDir(c.DataDir); err == nil && len(entries) > 0 {
		return nil
	}
	if _, err := c.HTTP.files().Load(); err != nil {
		return err
	}
	if c.Audit.Log != "" && filepath.Dir(c.Audit.Log) != filepath.Clean(c.DataDir) {
		if _, err := c.Audit.open(c.DataDir, hclog.NewNullLogger()); err != nil {
			return err
		}
	}
	addrs := []struct{ flag, value string }{
		{"-addr", cmp.Or(c.Addr, DefaultAddr)},
		{"-gossip-addr", cmp.Or(c.GossipAddr, DefaultGossipAddr)},
		{"-http-addr", c.HTTP.Addr},
		{"-url-addr", c.URL.Addr},
		{"-url-http-addr", c.URL.HTTPAddr},
	}
	for _, addr := range addrs {
		if addr.value == "" || addr.value == PortOff {
			continue
		}
		listener, err := listen(ctx, addr.value)
		if err != nil {
			return errs.New(errs.Unavailable, "cannot use %s=%s, so nothing was made: %w", addr.flag, addr.value, err)
		}
		// The listener stays open until the end, so that two settings with the same address fail.
		defer listener.Close()
	}
	port, err := listenDNS(ctx, c.URL.DNSAddr)
	if err != nil {
		return errs.New(errs.Unavailable, "cannot use -dns-addr=%s, so nothing was made: %w", c.URL.DNSAddr, err)
	}
	if port != nil {
		return port.Close()
	}
	return nil
}

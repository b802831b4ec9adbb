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
	"waypoint/agent/leader/rollout"
	"waypoint/cluster"
	"waypoint/errs"
	"waypoint/fsm"
	"waypoint/rpc/serve"
)

// The defaults of a node's first start. Later starts repeat what the data
// directory remembers.
const (
	DefaultAddr       = ":9701"
	DefaultGossipAddr = ":9703"
	DefaultProfile    = "lan"
)

// Config says how a node runs. Addresses are host:port; an empty host listens
// on every interface, port 0 lets the system choose. What is left empty is as
// at the node's last start, or the default at its first.
type Config struct {
	DataDir         string
	Name            string // for people; unique in the cluster; the host's name at first
	Addr            string // listens: API, node to node calls and Raft
	Advertise       string // what others dial, if it is not Addr
	GossipAddr      string // listens: gossip, tcp and udp
	GossipAdvertise string // what others dial, if it is not GossipAddr
	RetryJoin       string // where other nodes may be that have new addresses: of their APIs, with commas between them
	URL             URLConfig
	HTTP            HTTPConfig
	Profile         string // timers: "lan" or "wan"
	LogStore        string // what the Raft log is kept in, of LogStores
	StateConfig
	LogConfig
	TokenCalls uint   // calls per second that the node takes from each token; 0: DefaultTokenCalls
	Bootstrap  bool   // make a new cluster in an empty data directory
	JoinToken  string // join a cluster from an empty data directory
	RestoreConfig
	Archives archiver.Settings // of the snapshot archives that the node saves by itself
	// Fatal hears of the error after which this process must not go on. Run returns it
	// too, if it still can. Fatal must not block.
	Fatal func(error)
	// Restarts is the timing of restarts for a new configuration. It is for tests,
	// which give it to all nodes.
	Restarts rollout.Timing
}

// RestoreConfig is the part of Config about a cluster of which no node is left.
type RestoreConfig struct {
	Restore string // restore the cluster of this snapshot archive in an empty data directory
	Keyring string // file with the root keyring that opens the archive's secrets
}

// StateConfig is the part of Config about the replicated state.
type StateConfig struct {
	StateLimit    uint // MiB from which on the node, while it leads, accepts no new objects; 0: DefaultStateLimit
	SnapshotAfter uint // log entries after which a snapshot is taken; 16,384 at first
	// SnapshotEvery is how often the node looks whether there are so many: after that
	// time, or up to twice that; 2 min at first.
	SnapshotEvery time.Duration
}

// DefaultStateLimit is the default of StateConfig.StateLimit.
const DefaultStateLimit = fsm.DefaultMaxState >> 20

// DefaultTokenCalls is the default of Config.TokenCalls.
const DefaultTokenCalls = serve.DefaultTokenCalls

// Profiles lists the timing profiles.
func Profiles() []string { return []string{"lan", "wan"} }

// LogStores lists what the Raft log can be kept in, the default of a new node
// first.
func LogStores() []string { return cluster.LogStores() }

// SettingError is a wrong value of one setting.
type SettingError struct {
	Flag    string // of "waypoint server run", without the dash
	Value   string
	Problem string // and what to do
}

func (e *SettingError) Error() string { return fmt.Sprintf("-%s=%s: %s", e.Flag, e.Value, e.Problem) }

// ports are the settings of the ports that the cluster does not use itself.
func (c Config) ports() cluster.Ports {
	return cluster.Ports{HTTP: c.HTTP.Addr, URL: c.URL.Addr, URLHTTP: c.URL.HTTPAddr, URLProxies: c.URL.Proxies,
		DNS: c.URL.DNSAddr, PublicAddrs: c.URL.PublicAddrs}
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
		wrong("restore", c.Restore, "-restore makes the first node of a restored cluster: leave -bootstrap and -join-token out")
	}
	if (c.Restore == "") != (c.Keyring == "") {
		wrong("keyring", c.Keyring, "restoring needs both the archive (-restore) and root.keyring from the data directory of one of its nodes (-keyring)")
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

// checkFirstStart reports whether the node could listen. It does not check a data
// directory that is not empty: Bootstrap and Join do.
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
	for _, a := range []struct{ flag, value string }{
		{"-addr", cmp.Or(c.Addr, DefaultAddr)}, {"-gossip-addr", cmp.Or(c.GossipAddr, DefaultGossipAddr)}, {"-http-addr", c.HTTP.Addr}, {"-url-addr", c.URL.Addr}, {"-url-http-addr", c.URL.HTTPAddr},
	} {
		if a.value == "" || a.value == PortOff {
			continue
		}
		listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", a.value)
		if err != nil {
			return errs.New(errs.Unavailable, "cannot use %s=%s, so nothing was made: %w", a.flag, a.value, err)
		}
		defer listener.Close() // after the others, which must not have the same address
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

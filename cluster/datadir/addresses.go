package datadir

import (
	"errors"
	"io/fs"
	"time"
)

// Addresses is the content of addresses.json. It is a hint for the next start and may
// be outdated.
type Addresses struct {
	Configured Configured `json:"configured"`
	Self       Peer       `json:"self"`            // as last advertised
	Peers      []Peer     `json:"peers,omitempty"` // the other members
	Seeds      []string   `json:"seeds,omitempty"` // API addresses from the join token
}

// Ports are the addresses of the ports that the cluster does not use itself. Each is "host:port",
// "off", or empty for the default.
type Ports struct {
	HTTP        string `json:"http,omitempty"`         // health checks and metrics
	URL         string `json:"url,omitempty"`          // URLs of apps
	URLHTTP     string `json:"url_http,omitempty"`     // URLs of apps, without TLS
	URLProxies  string `json:"url_proxies,omitempty"`  // networks of proxies in front of URL, or "off"
	DNS         string `json:"dns,omitempty"`          // the zone of the cluster's domain
	PublicAddrs string `json:"public_addrs,omitempty"` // IP addresses at which visitors reach URL and DNS, or "auto"
}

// Configured are the settings of the last start, which are the defaults of the next start.
type Configured struct {
	Listen          string `json:"listen,omitempty"`
	Advertise       string `json:"advertise,omitempty"`
	Gossip          string `json:"gossip,omitempty"`
	GossipAdvertise string `json:"gossip_advertise,omitempty"`
	RetryJoin       string `json:"retry_join,omitempty"`
	Ports
	Profile string `json:"profile,omitempty"`
	// SnapshotAfter counts log entries, and SnapshotEvery is stored in nanoseconds. In both, 0 selects the default.
	SnapshotAfter uint64        `json:"snapshot_after,omitempty"`
	SnapshotEvery time.Duration `json:"snapshot_every,omitempty"`
}

// Peer has the last known addresses of a member.
type Peer struct {
	ID         string `json:"id"`
	Addr       string `json:"addr,omitempty"`
	GossipAddr string `json:"gossip_addr,omitempty"`
	Release    string `json:"release,omitempty"` // the release that the member runs
}

// Addresses reads addresses.json. It is empty if there is no file.
func (d *Dir) Addresses() (*Addresses, error) {
	a := &Addresses{}
	err := readJSON(d.file(fileAddresses), a)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, d.Damaged(fileAddresses, err)
	}
	return a, nil
}

// SaveAddresses replaces addresses.json.
func (d *Dir) SaveAddresses(a *Addresses) error { return writeJSON(d.file(fileAddresses), a) }

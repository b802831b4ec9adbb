package agent

import (
	"context"
	"crypto/x509"
	"net"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/agent/leader/notify"
	"waypoint/agent/leader/notify/send"
	"waypoint/api/clusterpb"
	"waypoint/api/nodepb"
	"waypoint/api/runnerpb"
	"waypoint/api/ssopb"
	"waypoint/fsm/state"
	"waypoint/internal/diskspace"
	"waypoint/rpc/diagnosis/vitals"
)

// newNotifier makes the leader's task that sends notifications.
func (a *Agent) newNotifier(store *state.Store) notify.Notifier {
	c := a.cluster
	return notify.Notifier{
		Store:   store,
		Now:     c.Consensus.Clock.Now,
		Open:    c.Secrets.Keyring.Open,
		Send:    send.Sender{Server: c.Self.GetName()}.Send,
		Members: c.Membership.Roster.Members,
		Vitals:  a.allVitals.Latest,
		URL:     a.edge.ShownURL,
		WebURL:  func() string { return a.webURL(store.Read()) },
		Logger:  a.logger.Named("notify"),
	}
}

// webURL returns the URL at which users most likely reach the web UI: the one for single sign-on, the one in the
// cluster's domain, or else the address of a server. It returns "" if no server has the web UI.
func (a *Agent) webURL(tx *state.Tx) string {
	var settings ssopb.Settings
	plain, err := a.cluster.Secrets.Keyring.Open(tx.Secret(state.SSOSecret), state.SecretAAD(state.SSOSecret))
	if err == nil {
		err = proto.Unmarshal(plain, &settings)
	}
	if err == nil && settings.GetUrl() != "" {
		return settings.GetUrl()
	}
	if url := a.edge.UIURL(); url != "" {
		return url
	}
	// This server comes first, because it is known to run.
	for _, node := range append([]*clusterpb.Node{tx.Node(a.cluster.Self.GetId())}, tx.Nodes()...) {
		host, port, err := net.SplitHostPort(node.GetLockAddr()) // The lock of databases is on the port of the web UI.
		if err != nil {
			continue
		}
		if addr := tx.RemoteAddr(node); addr.IsValid() {
			host = addr.String()
		}
		return "https://" + net.JoinHostPort(host, port)
	}
	return ""
}

func (a *Agent) newVitalsCache(dataDir string) *vitals.Cache {
	return &vitals.Cache{
		Members: a.cluster.Membership.Roster.Members,
		Ask: func(ctx context.Context, id string) (*nodepb.StatusResponse, error) {
			return a.askVitals(ctx, id, dataDir)
		},
	}
}

// askVitals asks a node, which may be this one, for its vitals and the status of its archives.
func (a *Agent) askVitals(ctx context.Context, nodeID, dataDir string) (*nodepb.StatusResponse, error) {
	if nodeID == a.cluster.Self.GetId() {
		return &nodepb.StatusResponse{
			Archives:    a.archives.Status(),
			DnsProvider: a.dnsProvider.Status(),
			Vitals:      a.vitals(dataDir),
		}, nil
	}
	conn, err := a.cluster.Peers.Peer(nodeID)
	if err != nil {
		return nil, err
	}
	return nodepb.NewNodeServiceClient(conn).Status(ctx, &nodepb.StatusRequest{Vitals: true})
}

// askToLook lets the runners of a node, which may be this one, look at containers.
func (a *Agent) askToLook(ctx context.Context, nodeID string, look *runnerpb.Look) (*runnerpb.Looked, error) {
	if nodeID == a.cluster.Self.GetId() {
		return a.runners.Look(ctx, look), nil
	}
	conn, err := a.cluster.Peers.Peer(nodeID)
	if err != nil {
		return nil, err
	}
	answer, err := nodepb.NewNodeServiceClient(conn).Status(ctx, &nodepb.StatusRequest{Look: look})
	return answer.GetLooked(), err
}

// vitals returns what may run out on this node and its runners: disk space and the validity of certificates. It
// adds what the visitors of this node get, and which machine services it does not hear from.
func (a *Agent) vitals(dataDir string) *nodepb.Vitals {
	v := &nodepb.Vitals{Runners: a.runners.Disks(), Certificates: map[string]*nodepb.Validity{}, Sites: a.edge.Sites()}
	v.Instances = a.edge.Responsiveness()
	v.SilentMachines = a.silentMachines()
	v.ClockOffset = int64(a.cluster.Consensus.Clock.Offset())
	v.ClocksAhead = int64(a.cluster.Consensus.Clock.HeldStep())
	for _, u := range diskspace.Of(dataDir) {
		v.Disks = append(v.Disks, &runnerpb.Disk{Path: "its data directory", Used: u.Used, Free: u.Free})
	}
	add := func(use string, c *x509.Certificate) {
		v.Certificates[use] = &nodepb.Validity{
			NotBefore: timestamppb.New(c.NotBefore),
			NotAfter:  timestamppb.New(c.NotAfter),
		}
	}
	own := a.cluster.Identity.Certificate().Leaf
	add("node", own)
	if https := a.http.server.Certificate(); !https.Equal(own) {
		add("https", https)
	}
	// The authority's certificate was checked when the node started, so parsing it does not fail.
	if ca, err := x509.ParseCertificate(a.cluster.Identity.CA()); err == nil {
		add("ca", ca)
	}
	return v
}

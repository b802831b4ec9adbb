package zone

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"

	"waypoint/api/clusterpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/fsm/state"
)

// Freshness says how far a node can rely on its state.
type Freshness int

// The values of Freshness.
const (
	Current  Freshness = iota // the node follows a leader
	Stale                     // the node has no leader, and may have missed changes
	Starting                  // the node is about to catch up, so resolvers should ask another server
)

// Config is what a zone needs of its node.
type Config struct {
	Store     *state.Store
	Self      *clusterpb.Node  // as the node announces itself
	Freshness func() Freshness // if nil, the state always counts as Current
	// IsCutOff reports whether the node has had no leader for longer than an election takes, or cannot store what its
	// leader sends. It may be nil.
	IsCutOff func() bool
	Logger   hclog.Logger
}

// Zone answers queries.
type Zone struct {
	cfg     Config
	limiter *limiter
	asked   questions
}

// New returns a zone that serves nothing yet.
func New(cfg Config) *Zone {
	if cfg.Freshness == nil {
		cfg.Freshness = func() Freshness { return Current }
	}
	if cfg.IsCutOff == nil {
		cfg.IsCutOff = func() bool { return false }
	}
	return &Zone{cfg: cfg, limiter: newLimiter()}
}

// maxQuery is the size of the largest query over UDP, in bytes (DNS Flag Day 2020).
const maxQuery = 1232

// answer returns the reply to a query with one question.
func (z *Zone) answer(query *dns.Msg) *dns.Msg {
	reply := new(dns.Msg).SetReply(query)
	reply.CheckingDisabled = false
	edns := query.IsEdns0()
	question := query.Question[0]
	switch {
	case edns != nil && edns.Version() != 0:
		reply.Rcode = dns.RcodeBadVers
	case query.Opcode != dns.OpcodeQuery:
		reply.Rcode = dns.RcodeNotImplemented
	case question.Qclass != dns.ClassINET || question.Qtype == dns.TypeAXFR || question.Qtype == dns.TypeIXFR:
		reply.Rcode = dns.RcodeRefused
	default:
		z.lookUp(reply, question)
	}
	if edns != nil {
		reply.SetEdns0(maxQuery, edns.Do())
	}
	return reply
}

// lookUp fills in the reply to a question.
func (z *Zone) lookUp(reply *dns.Msg, question dns.Question) {
	tx := z.cfg.Store.Read()
	v := view{tx: tx, domain: tx.Zone(), self: z.cfg.Self, freshness: z.cfg.Freshness()}
	switch {
	case v.freshness == Starting:
		reply.Rcode = dns.RcodeServerFailure
		return
	case v.domain == "" || !dns.IsSubDomain(v.domain+".", question.Name):
		reply.Rcode = dns.RcodeRefused
		return
	}
	host := strings.ToLower(strings.TrimSuffix(question.Name, "."))
	records, exists := v.records(host, question)
	// A stale node fails instead of denying a name or a challenge. Resolvers would remember a denial, whereas
	// after a failure they ask a server that may know more.
	asksForChallenge := host == state.ChallengeName(v.domain) && question.Qtype == dns.TypeTXT
	denies := !exists || (asksForChallenge && len(records) == 0)
	if v.freshness == Stale && denies {
		reply.Rcode = dns.RcodeServerFailure
		return
	}
	reply.Authoritative = true
	reply.Answer = records
	switch {
	case !exists:
		reply.Rcode = dns.RcodeNameError
		reply.Ns = []dns.RR{v.soa(v.domain+".", negativeTTL)}
	case len(records) == 0:
		reply.Ns = []dns.RR{v.soa(v.domain+".", negativeTTL)}
	case question.Qtype == dns.TypeNS:
		reply.Extra = v.glue()
	}
}

// view is the zone at one moment.
type view struct {
	tx        *state.Tx
	domain    string
	self      *clusterpb.Node
	freshness Freshness
}

// records returns the records of a host in the zone that answer a question, and whether the host exists.
func (v view) records(host string, q dns.Question) (records []dns.RR, exists bool) {
	switch {
	case host == v.domain:
		records = v.apex(q)
	case host == state.ChallengeName(v.domain):
		records = texts(q, v.tx.ChallengeAnswers(hostnamepb.ChallengeType_CHALLENGE_TYPE_DNS, host))
	case v.leadsToApp(host):
		records = shuffled(addresses(q, addressTTL, v.living()))
	case host == serversLabel+"."+v.domain: // This name has no records, but exists for the names below it (RFC 8020).
	default:
		servers := NameServers(v.tx.Nodes(), v.domain)
		i := slices.IndexFunc(servers, func(s NameServer) bool { return s.Host == host })
		if i < 0 {
			return nil, false
		}
		records = addresses(q, serverTTL, servers[i].Addrs)
	}
	if q.Qtype == dns.TypeANY { // RFC 8482, 4.2
		return []dns.RR{&dns.HINFO{Hdr: header(q.Name, dns.TypeHINFO, negativeTTL), Cpu: "RFC8482"}}, true
	}
	return records, true
}

func (v view) leadsToApp(host string) bool {
	hostname, sequence := v.tx.FindHost(host)
	if hostname == nil || sequence == 0 {
		return hostname != nil && v.tx.HostOf(hostname) != ""
	}
	d := v.tx.DeploymentNumbered(hostname.GetApp(), sequence)
	return d != nil && d.GetStatus() != deploymentpb.Status_STATUS_DESTROYED && state.HasHostname(d)
}

// living returns the public addresses of the servers that take visitors. If no server seems to take
// visitors, it returns the addresses of all servers with a URL service, because any address is better than none.
func (v view) living() []netip.Addr {
	var living, all []*clusterpb.Node
	for _, node := range v.tx.Nodes() {
		if node.GetId() == v.self.GetId() && v.freshness == Stale {
			continue
		}
		if node.GetUrlAddr() != "" {
			all = append(all, node)
		}
		if Listed(node) {
			living = append(living, node)
		}
	}
	if v.freshness == Stale && v.self.GetUrlAddr() != "" {
		living = append(living, v.self) // A stale node knows for sure only that it is alive itself.
	}
	if addrs := PublicAddrs(living...); len(addrs) > 0 {
		return addrs
	}
	return PublicAddrs(all...)
}

package certs

import (
	"errors"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/commandpb"
	"waypoint/api/hostnamepb"
	"waypoint/internal/clock"
	"waypoint/rpc/rpctest"
)

func TestWhatIsDoneWhenForAHost(t *testing.T) {
	const host, wildcard, day = "web.apps.test", "*.apps.test", 24 * time.Hour
	const directory = "https://acme.test/directory"
	now := time.Now()
	// ordered is a certificate of 90 days.
	ordered := func(name string, left time.Duration) *hostnamepb.Certificate {
		return &hostnamepb.Certificate{
			Name: name, Names: []string{name}, Chain: []byte("x"), Ordered: true, AcmeDirectory: directory,
			NotBefore: timestamppb.New(now.Add(left - 90*day)), NotAfter: timestamppb.New(now.Add(left)),
		}
	}
	failing := func(c *hostnamepb.Certificate, name string, times int) *hostnamepb.Certificate {
		for range times {
			c = failed(c, name, errors.New("no"), now)
		}
		return c
	}
	added := func(c *hostnamepb.Certificate) *hostnamepb.Certificate {
		c.Ordered, c.AcmeDirectory = false, ""
		return c
	}
	staging := func(c *hostnamepb.Certificate) *hostnamepb.Certificate { c.AcmeDirectory += "/staging"; return c }
	unrecorded := func(c *hostnamepb.Certificate) *hostnamepb.Certificate { c.AcmeDirectory = ""; return c }
	suggests := func(in time.Duration) renewalInfo {
		return renewalInfo{renewAt: now.Add(in), askAt: now.Add(100 * day)}
	}
	type rows = []*hostnamepb.Certificate
	for name, c := range map[string]struct {
		rows rows
		info renewalInfo
		want action
		in   time.Duration
	}{
		"waits for the wildcard":       {rows{failing(nil, wildcard, 2)}, renewalInfo{}, idle, 0},
		"gives up on the wildcard":     {rows{failing(nil, wildcard, 3)}, renewalInfo{}, orderCertificate, 0},
		"the wildcard is not renewed":  {rows{ordered(wildcard, 10*day)}, renewalInfo{}, orderCertificate, day},
		"the wildcard supersedes":      {rows{ordered(wildcard, 80*day), ordered(host, 85*day)}, renewalInfo{}, dropCertificate, 0},
		"an old wildcard does not":     {rows{ordered(wildcard, 9*day), ordered(host, 85*day)}, renewalInfo{}, askRenewal, 0},
		"a user's certificate stays":   {rows{ordered(wildcard, 80*day), added(ordered(host, day))}, renewalInfo{}, idle, 0},
		"a user's wildcard expires":    {rows{added(ordered(wildcard, day))}, renewalInfo{}, orderCertificate, day},
		"no suggestion":                {rows{ordered(host, 80*day)}, renewalInfo{askAt: now.Add(100 * day)}, orderCertificate, 50 * day},
		"a suggestion":                 {rows{ordered(host, 80*day)}, suggests(60 * day), orderCertificate, 60 * day},
		"a suggestion that is late":    {rows{ordered(host, 80*day)}, suggests(99 * day), orderCertificate, 65 * day},
		"a new one is not replaced":    {rows{ordered(host, 90*day)}, suggests(-day), orderCertificate, time.Hour},
		"failures delay a suggestion":  {rows{failing(ordered(host, 80*day), host, 5)}, suggests(-day), orderCertificate, 80 * time.Minute},
		"the question comes first":     {rows{ordered(host, day)}, renewalInfo{}, askRenewal, 0},
		"no question after the expiry": {rows{ordered(host, -day)}, renewalInfo{}, orderCertificate, 0},

		"another server's waits for the wildcard": {rows{staging(ordered(host, 80*day))}, renewalInfo{}, idle, 0},
		"another server's is replaced":            {rows{failing(nil, wildcard, 3), staging(ordered(host, 80*day))}, renewalInfo{}, orderCertificate, 0},
		"failures delay that":                     {rows{failing(nil, wildcard, 3), failing(staging(ordered(host, 80*day)), host, 5)}, renewalInfo{}, orderCertificate, 80 * time.Minute},
		"a user's wildcard is not waited for":     {rows{added(ordered(wildcard, day)), staging(ordered(host, 80*day))}, renewalInfo{}, orderCertificate, 0},
		"another server's wildcard is replaced":   {rows{staging(ordered(wildcard, 80*day))}, renewalInfo{}, idle, 0},
		"or else the host gets its own":           {rows{failing(staging(ordered(wildcard, 80*day)), wildcard, 3)}, renewalInfo{}, orderCertificate, 0},
		"which serves although it ends sooner":    {rows{staging(ordered(wildcard, 80*day)), ordered(host, 40*day)}, suggests(day), orderCertificate, day},
		"an unrecorded wildcard does not replace": {rows{unrecorded(ordered(wildcard, 80*day)), ordered(host, 85*day)}, renewalInfo{}, askRenewal, 0},
	} {
		f := rpctest.New(t)
		node := proto.CloneOf(f.Store.Read().Node(f.NodeID))
		node.DnsAddr = "127.0.0.1:53"
		f.Lead(&commandpb.Command_NodeUpsert{NodeUpsert: &commandpb.NodeUpsert{Node: node}})
		f.Do(&commandpb.Command_UrlSettingsSet{UrlSettingsSet: &commandpb.URLSettingsSet{Settings: &hostnamepb.Settings{Domain: new("apps.test"), AcmeDirectory: new(directory)}}})
		for _, row := range c.rows {
			f.Do(&commandpb.Command_CertificatePut{CertificatePut: &commandpb.CertificatePut{Certificate: row}})
		}
		s := planner{renewals: map[string]renewalInfo{host: c.info}}
		got, at := s.plan(f.Store.Read(), host, now)
		if in := clock.Later(at, now).Sub(now).Truncate(10 * time.Minute); got != c.want || in != c.in {
			t.Errorf("%s: action %d in %v, want %d in %v", name, got, in, c.want, c.in)
		}
	}
}

func TestTheCertificateOfARemovedDomainGoesWhenItExpires(t *testing.T) {
	f := rpctest.New(t)
	now := time.Now()
	row := &hostnamepb.Certificate{Name: "old.test", Names: []string{"old.test"}, Ordered: true, NotAfter: timestamppb.New(now)}
	f.Do(&commandpb.Command_CertificatePut{CertificatePut: &commandpb.CertificatePut{Certificate: row}})
	p := newPlanner()
	for offset, want := range map[time.Duration]step{-time.Hour: {}, time.Hour: {dropCertificate, "old.test"}} {
		if got, _ := p.next(f.Store.Read(), now.Add(offset)); got != want {
			t.Errorf("%s after its end: got %v, want %v", offset, got, want)
		}
	}
}

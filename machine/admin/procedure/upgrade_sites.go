package procedure

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/internal/task"
	"waypoint/machine/admin/lifecycle"
)

// This file visits sites through one server, because the cluster notices their failures only after a minute of visitors.

const (
	// maxSites bounds the visits. A fault of a server seldom spares that many sites.
	maxSites   = 20
	visitLimit = 5 * time.Second
)

// site is an app's URL, with the addresses at which one server may serve it.
type site struct {
	app   *apppb.Ref
	url   string
	addrs []string
}

// sitesOf returns the sites that should answer through a server. It leaves out those that a visit would wake.
func sitesOf(c *lifecycle.Cluster, server *clusterpb.Node) (sites []site) {
	if server.GetUrlAddr() == "" {
		return nil
	}

	for _, app := range c.Apps {
		if !app.GetHealthy() || app.GetAsleep() || len(app.GetUrls()) == 0 || len(sites) == maxSites {
			continue
		}
		to, err := url.Parse(app.GetUrls()[0])
		if err != nil {
			continue
		}

		// This computer may reach only the public addresses, or only the private one.
		s := site{app: app.GetApp(), url: to.String()}
		for _, ip := range server.GetPublicAddrs() {
			s.addrs = append(s.addrs, net.JoinHostPort(ip, cmp.Or(to.Port(), to.Scheme)))
		}
		s.addrs = append(s.addrs, server.GetUrlAddr())
		sites = append(sites, s)
	}
	return sites
}

// findServed returns the sites that answer, each with only the first address at which it does.
func (b *baseline) findServed(ctx context.Context, sites []site) []site {
	served := slices.Clone(sites)
	var visiting task.WaitGroup
	for i, s := range sites {
		visiting.Go(func() {
			at := slices.IndexFunc(s.addrs, func(addr string) bool { return b.session.Visit(ctx, addr, s.url) == nil })
			served[i].addrs = s.addrs[max(at, 0) : at+1]
		})
	}
	visiting.Wait()
	return slices.DeleteFunc(served, func(s site) bool { return len(s.addrs) == 0 })
}

// visitAgain returns the failure of a site that has answered before, unless its users have changed it meanwhile.
func (b *baseline) visitAgain(ctx context.Context) error {
	now, err := b.session.readHealth(ctx)
	if err != nil {
		return err
	}

	failures := make([]error, len(b.sites))
	var visiting task.WaitGroup
	for i, s := range b.sites {
		if !lifecycle.Serves(b.cluster, now, s.app) {
			continue
		}
		visiting.Go(func() {
			if err := b.session.Visit(ctx, s.addrs[0], s.url); err != nil {
				failures[i] = fmt.Errorf("its server no longer serves %s: %w", s.url, err)
			}
		})
	}
	visiting.Wait()
	return cmp.Or(failures...)
}

// VisitSite requests a URL at an address. It fails unless the answer has a status below 500.
func VisitSite(ctx context.Context, addr, url string) error {
	ctx, cancel := context.WithTimeout(ctx, visitLimit)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}

	transport := &http.Transport{
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, addr)
		},
		// The request has no secret, and only the status is read. This computer need not know the site's authority.
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
		DisableKeepAlives: true,
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	if response.StatusCode >= http.StatusInternalServerError {
		return fmt.Errorf("it answers with status %d", response.StatusCode)
	}
	return nil
}

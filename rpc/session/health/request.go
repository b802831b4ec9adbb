package health

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/fsm/state"
)

const (
	// maxResponse bounds what is read of a response, in bytes, because apps are not trusted.
	maxResponse = 256 << 10
	// maxDomains bounds the app's own domains that one check tries.
	maxDomains = 3
)

// request makes an HTTP check, with one host after another until the app accepts one. Frameworks refuse hosts
// that they were not told of, and a domain that was just added must not take an app out of service.
func (c *Checker) request(ctx context.Context, i *deploymentpb.Instance, check *deploymentpb.HealthCheck) error {
	tx := c.Store.Read()
	hosts := []string{check.GetHost()}
	if check.GetHost() == "" {
		hosts = c.accepted.first(i.GetDeploymentId(), hostsOf(tx, tx.Deployment(i.GetDeploymentId())))
	}
	var firstStatus int
	for n, host := range hosts {
		status, err := c.get(ctx, i, check, host)
		switch {
		case err != nil:
			return err
		case status < 200 || status > 499:
			return notReady("GET %s: status %d", check.PublicPath(), status)
		case status > 399 && n == 0:
			firstStatus = status
		case status <= 399:
			if n > 0 {
				c.accepted.set(tx, i.GetDeploymentId(), host)
			}
			return nil
		}
	}
	switch firstStatus {
	case http.StatusBadRequest, http.StatusForbidden, http.StatusMisdirectedRequest:
		return notReady(`GET %s: status %d with the host %s; `+
			`if the app expects another one, set "host" in the health block`,
			check.PublicPath(), firstStatus, strings.Join(hosts, ", "))
	}
	return notReady("GET %s: status %d", check.PublicPath(), firstStatus)
}

// hostsOf returns the hosts at which a deployment is or will be visited, the likeliest first.
func hostsOf(tx *state.Tx, d *deploymentpb.Deployment) []string {
	var domains []*hostnamepb.Hostname
	var hosts, assigned []string
	if d != nil {
		for _, h := range tx.Hostnames(tx.HostsOwner(d.GetApp())) {
			if !d.GetService().IsMainPort(h.GetPort()) {
				continue
			}
			if state.IsLabel(h.GetName()) {
				assigned = append(assigned, h.GetName()+"."+tx.URLSettings().GetDomain())
			} else {
				domains = append(domains, h)
			}
		}
	}
	slices.SortStableFunc(domains, func(a, b *hostnamepb.Hostname) int {
		return a.GetCreatedAt().AsTime().Compare(b.GetCreatedAt().AsTime())
	})
	for _, h := range domains[:min(len(domains), maxDomains)] {
		hosts = append(hosts, h.GetName())
	}
	hosts = append(hosts, assigned...)
	return append(hosts, "localhost")
}

// get sends one request and returns the status of the response.
func (c *Checker) get(
	ctx context.Context, i *deploymentpb.Instance, check *deploymentpb.HealthCheck, host string,
) (int, error) {
	path := check.PublicPath()
	limit := check.Limit()
	req, err := http.NewRequest(http.MethodGet, "http://localhost"+check.GetHttp(), nil)
	if err != nil {
		return 0, notReady("GET %s: %v", path, errors.Unwrap(err)) // The outer error would show the whole URL.
	}
	req.Header.Set("User-Agent", "waypoint-health-check")
	req.Host = host
	req.Close = true
	conn, err := c.connect(ctx, i)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	var resp *http.Response
	err = conn.SetDeadline(time.Now().Add(limit))
	if err == nil {
		err = req.Write(conn)
	}
	if err == nil {
		resp, err = http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxResponse)), req)
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return 0, silent("GET %s: no response within %s", path, limit)
	case err != nil:
		return 0, notReady("GET %s: %v", path, err)
	}
	defer resp.Body.Close()
	return resp.StatusCode, nil
}

// acceptedHosts remembers the host with which a deployment has passed after it had refused others. This avoids
// further refusals, which apps log, and which Django mails to its administrators.
type acceptedHosts struct {
	mu    sync.Mutex
	hosts map[string]string // by deployment id
}

// first puts the accepted host before the other hosts, even if it is no longer a name of the app.
func (a *acceptedHosts) first(deploymentID string, hosts []string) []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	known, ok := a.hosts[deploymentID]
	if !ok {
		return hosts
	}
	return append([]string{known}, slices.DeleteFunc(hosts, func(host string) bool { return host == known })...)
}

// set notes a host, and forgets the hosts of destroyed deployments.
func (a *acceptedHosts) set(tx *state.Tx, deploymentID, host string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id := range a.hosts {
		if d := tx.Deployment(id); d == nil || d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED {
			delete(a.hosts, id)
		}
	}
	if a.hosts == nil {
		a.hosts = map[string]string{}
	}
	a.hosts[deploymentID] = host
}

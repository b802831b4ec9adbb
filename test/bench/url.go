package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"waypoint/test/harness"
)

const (
	urlName     = "url"
	urlRequests = 64 // at a time
	urlWarmUp   = 500 * time.Millisecond
	urlRound    = 1500 * time.Millisecond
)

// target is something that answers requests for a host, without TLS at one address and with TLS at another.
type target struct{ host, plain, secure string }

// way is one way of Waypoint to an app, with the peers that reach the app in a like manner.
type way struct {
	name                            string
	waypoint, caddy, traefik, nginx target
	// These are the least ratios of the rates, by the size of the page.
	toCaddy, toTraefik map[int]float64
	tail               bar // of the 99th percentile, to Caddy's
}

// traffic is what visitors send.
type traffic struct {
	secure      bool // HTTPS with HTTP/2, or else plain HTTP/1.1
	size        int
	connections int // which share the urlRequests
}

func (l traffic) String() string {
	if l.secure {
		return fmt.Sprintf("%d KiB by HTTPS and HTTP/2 on %d connections", l.size>>10, l.connections)
	}
	return fmt.Sprintf("%d KiB by plain HTTP/1.1", l.size>>10)
}

// measureURL measures, once, requests at the URLs of a service of a swarm, and at the peers in front of it.
func measureURL(ctx context.Context, shared *harness.Cluster) ([]row, error) {
	if err := need("h2load", "openssl", nginxProgram()); err != nil {
		return nil, err
	}
	if need(condaProgram("caddy"), condaProgram("traefik")) != nil {
		return nil, errors.New(`caddy or traefik is missing: run "test/bench/setup"`)
	}
	return inSwarm(ctx, shared, func(c *harness.Cluster, app string) (rows []row, err error) {
		edge := c.Nodes[0].URL
		near := way{
			name: "same machine", waypoint: target{webHost, edge, edge}, tail: bar{ratioAtMost, 1},
			toCaddy:   map[int]float64{smallPage: 1.5, largePage: 1},
			toTraefik: map[int]float64{smallPage: 1, largePage: 1},
		}
		far := way{
			name: "another machine", waypoint: target{farHost, edge, edge},
			toCaddy: map[int]float64{smallPage: 1.2, largePage: 0.9},
		}
		rows, err = near.measure(ctx, c.WorkDir, url.URL{Scheme: "http", Host: net.JoinHostPort(app, webPort)})
		if err != nil {
			return nil, err
		}
		more, err := far.measure(ctx, c.WorkDir, url.URL{Scheme: "https", Host: net.JoinHostPort(app, webTLSPort)})
		return append(rows, more...), err
	})
}

// measure starts the peers in front of an app, and returns the rows for all loads.
func (w way) measure(ctx context.Context, dir string, app url.URL) (rows []row, err error) {
	var stopNginx, stopCaddy, stopTraefik func()
	w.nginx, stopNginx, err = startNginx(ctx, dir, app)
	if err != nil {
		return nil, err
	}
	defer stopNginx()
	w.caddy, stopCaddy, err = startCaddy(ctx, dir, app)
	if err != nil {
		return nil, err
	}
	defer stopCaddy()
	w.traefik, stopTraefik, err = startTraefik(ctx, dir, app)
	if err != nil {
		return nil, err
	}
	defer stopTraefik()
	for _, l := range []traffic{
		{true, smallPage, 8}, {true, largePage, 8}, {true, largePage, 16},
		{false, smallPage, urlRequests}, {false, largePage, urlRequests},
	} {
		more, err := w.compare(ctx, dir, l)
		if err != nil {
			return nil, err
		}
		rows = append(rows, more...)
	}
	return rows, nil
}

// compare sends one load to Waypoint and to each peer.
func (w way) compare(ctx context.Context, dir string, l traffic) ([]row, error) {
	rates, tails := map[target][]float64{}, map[target][]float64{}
	for _, to := range []target{w.nginx, w.traefik, w.waypoint, w.caddy} {
		times, err := l.send(ctx, to, filepath.Join(dir, "requests"))
		if err != nil {
			return nil, err
		}
		slices.Sort(times)
		rates[to] = []float64{float64(len(times)) / urlRound.Seconds()}
		tails[to] = []float64{times[len(times)*99/100]}
	}
	name := fmt.Sprintf("url: %s, %s", w.name, l)
	rate := func(peer string, to target, least float64) row {
		r := row{name: name, unit: "per s", samples: rates[w.waypoint], peer: peer, against: rates[to]}
		if least > 0 {
			r.bar = bar{ratioAtLeast, least}
		}
		return r
	}
	tail := row{name: name + ", 99th percentile", unit: "ms", peer: "Caddy", bar: w.tail}
	tail.samples, tail.against = tails[w.waypoint], tails[w.caddy]
	return []row{
		rate("Caddy", w.caddy, w.toCaddy[l.size]),
		rate("Traefik", w.traefik, w.toTraefik[l.size]),
		rate("nginx", w.nginx, 0),
		tail,
	}, nil
}

// send returns how many milliseconds each request of a round has taken. A request that fails is an error.
func (l traffic) send(ctx context.Context, to target, log string) ([]float64, error) {
	scheme, addr := "http", to.plain
	shape := fmt.Sprintf("--h1 --clients=%d", l.connections)
	if l.secure {
		scheme, addr = "https", to.secure
		shape = fmt.Sprintf("--clients=%d --max-concurrent-streams=%d", l.connections, urlRequests/l.connections)
	}
	args := append(strings.Fields(shape), "--connect-to="+addr, "--log-file="+log,
		fmt.Sprintf("--warm-up-time=%dms", urlWarmUp.Milliseconds()), fmt.Sprintf("--duration=%dms", urlRound.Milliseconds()),
		fmt.Sprintf("%s://%s/%d", scheme, to.host, l.size))
	defer os.Remove(log) // h2load would append to it.
	out, err := exec.CommandContext(ctx, "h2load", args...).CombinedOutput()
	if err != nil || !strings.Contains(string(out), " 0 failed, 0 errored, 0 timeout") {
		return nil, fmt.Errorf("h2load %s: %v: %s", strings.Join(args, " "), err, out)
	}
	if l.secure && !strings.Contains(string(out), "Application protocol: h2") {
		return nil, fmt.Errorf("%s does not speak HTTP/2: %s", addr, out)
	}
	return readTimes(log)
}

// readTimes returns the milliseconds of the requests in a log of h2load, of which there must be some.
func readTimes(log string) (times []float64, err error) {
	file, err := os.Open(log)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		var start, status, microseconds int64
		if _, err := fmt.Sscan(lines.Text(), &start, &status, &microseconds); err != nil {
			return nil, fmt.Errorf("read the log of h2load: %w", err)
		}
		times = append(times, float64(microseconds)/1000)
	}
	if len(times) == 0 {
		return nil, fmt.Errorf("h2load has logged no request: %v", lines.Err())
	}
	return times, lines.Err()
}

package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"waypoint/test/harness"
)

const (
	// webCommand makes this binary a web app: it serves pages of as many bytes as their path
	// says, on PORT.
	webCommand = "web"
	// proxyCommand makes it a reverse proxy from the first address to the second.
	proxyCommand = "proxy"

	webHost        = "web.localhost"
	urlConnections = 64
	urlRound       = 4 * time.Second
	smallPage      = 1 << 10
	largePage      = 1 << 20
)

// serveWeb is the web app.
func serveWeb() int {
	page := bytes.Repeat([]byte("x"), largePage)
	err := http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		size, err := strconv.Atoi(strings.TrimPrefix(r.URL.Path, "/"))
		if err != nil || size < 0 || size > len(page) {
			size = 0
		}
		w.Header().Set("Content-Length", strconv.Itoa(size))
		_, _ = w.Write(page[:size]) // the client may have left
	}))
	fmt.Fprintln(os.Stderr, err)
	return 1
}

// serveProxy is the proxy that the URL service is compared with: the standard library's,
// without anything in between.
func serveProxy(listen, to string) int {
	transport := &http.Transport{MaxIdleConnsPerHost: urlConnections}
	server := http.Server{Addr: listen, Protocols: new(http.Protocols), Handler: &httputil.ReverseProxy{
		Transport: transport,
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: to}) },
	}}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	err := server.ListenAndServe()
	fmt.Fprintln(os.Stderr, err)
	return 1
}

// measureURL measures, once, requests at the URL of an app through a node that its instance is not
// attached to.
func measureURL(ctx context.Context, shared *harness.Cluster) ([]row, error) {
	if err := need("wrk"); err != nil {
		return nil, err
	}
	return fresh(ctx, shared, "url", func(c *harness.Cluster) ([]row, error) {
		if err := deployWeb(ctx, c, 1); err != nil {
			return nil, err
		}
		defer func() { _, _ = c.Run(context.WithoutCancel(ctx), "destroy", "-auto-approve") }() // the nodes end next
		instances, err := c.Instances(ctx)
		if err != nil || len(instances) != 1 {
			return nil, fmt.Errorf("%d instances are attached, want 1: %v", len(instances), err)
		}
		through, err := otherNode(ctx, c, instances[0].GetNodeId())
		if err != nil {
			return nil, err
		}
		app := net.JoinHostPort("127.0.0.1", strconv.Itoa(int(instances[0].GetPort())))
		plain, stopPlain, err := startProxy(ctx, app)
		if err != nil {
			return nil, err
		}
		defer stopPlain()
		var rows []row
		for _, size := range []int{smallPage, largePage} {
			ours, err := requestRate(ctx, through.URL, size)
			if err != nil {
				return nil, err
			}
			theirs, err := requestRate(ctx, plain, size)
			if err != nil {
				return nil, err
			}
			rows = append(rows, row{name: fmt.Sprintf("url: requests of %d KiB through another node", size>>10), unit: "per s",
				samples: []float64{ours}, peer: "plain proxy", against: []float64{theirs}})
		}
		return rows, nil
	})
}

// deployWeb deploys this binary as a web app and waits until it serves.
func deployWeb(ctx context.Context, c *harness.Cluster, instances int) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return harness.DeployWeb(ctx, c, instances, self, webCommand)
}

// otherNode returns a node that does not have this ID.
func otherNode(ctx context.Context, c *harness.Cluster, id string) (*harness.Node, error) {
	home, err := harness.NodeByID(ctx, c, id)
	if err != nil {
		return nil, err
	}
	for _, n := range c.Nodes {
		if n != home {
			return n, nil
		}
	}
	return nil, fmt.Errorf("there is only one node")
}

// startProxy starts the plain proxy in a process of its own.
func startProxy(ctx context.Context, app string) (addr string, stop func(), err error) {
	self, err := os.Executable()
	if err != nil {
		return "", nil, err
	}
	addrs, err := freeAddrs(1)
	if err != nil {
		return "", nil, err
	}
	stop, err = startServer(ctx, addrs[0], exec.Command(self, proxyCommand, addrs[0], app))
	return addrs[0], stop, err
}

// startServer starts a process and waits until it listens on addr.
func startServer(ctx context.Context, addr string, cmd *exec.Cmd) (stop func(), err error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	stop = func() {
		_ = cmd.Process.Kill() // it may have ended already
		_ = cmd.Wait()         // killed, as it should be
	}
	err = harness.Until(ctx, 10*time.Second, func() error {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			conn.Close()
		}
		return err
	})
	if err != nil {
		stop()
		return nil, fmt.Errorf("start %s: %w", filepath.Base(cmd.Path), err)
	}
	return stop, nil
}

var (
	wrkRate   = regexp.MustCompile(`Requests/sec:\s+([0-9.]+)`)
	wrkErrors = regexp.MustCompile(`(Socket errors|Non-2xx).*`)
)

// requestRate returns how many requests a second are answered. One that fails is an error.
func requestRate(ctx context.Context, addr string, size int) (float64, error) {
	out, err := exec.CommandContext(ctx, "wrk", "-t1", fmt.Sprintf("-c%d", urlConnections), fmt.Sprintf("-d%s", urlRound),
		"--timeout=10s", "-H", "Host: "+webHost, fmt.Sprintf("http://%s/%d", addr, size)).CombinedOutput()
	if err != nil {
		return 0, fmt.Errorf("wrk: %w: %s", err, out)
	}
	if failed := wrkErrors.Find(out); failed != nil {
		return 0, fmt.Errorf("requests to %s: %s", addr, failed)
	}
	found := wrkRate.FindSubmatch(out)
	if found == nil {
		return 0, fmt.Errorf("wrk printed no rate: %s", out)
	}
	return strconv.ParseFloat(string(found[1]), 64)
}

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"sync"
	"time"

	"waypoint/test/harness"
)

const (
	// workersCommand makes this binary an app like one under Gunicorn or PHP-FPM: each of its workers takes one
	// connection at a time, and all others wait in the kernel's queue.
	workersCommand = "workers"
	workers        = 4
	pageTime       = 100 * time.Millisecond
	// capacity is what one instance serves, in requests per second.
	capacity = float64(workers * time.Second / pageTime)

	// Five regular visitors each ask once a second, from quietTime before the crowd until they are served again.
	regulars     = 5
	quietTime    = 10 * time.Second
	crowdTime    = time.Minute
	longestAfter = 100 * time.Second

	crowdAddresses = 2000
	giveUpAfter    = 5 * time.Second
	promptTime     = 2 * time.Second
)

func serveWithWorkers() int {
	listener, err := net.Listen("tcp", "127.0.0.1:"+os.Getenv("PORT"))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}

	var all sync.WaitGroup
	for range workers {
		all.Go(func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				if _, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
					<-time.After(pageTime)
					fmt.Fprint(conn, "HTTP/1.1 200 OK\r\nContent-Length: 3\r\nConnection: close\r\n\r\nok\n")
				}
				conn.Close()
			}
		})
	}
	all.Wait()
	return 1
}

// rush is what a crowd has done to a site.
type rush struct {
	useful   float64 // answers that have reached their visitors, as a share of the capacity
	prompt   float64 // the percentage of the regular visitors' requests that took at most promptTime
	recovery float64 // seconds from the crowd's end to the last request that took longer
}

// measureOverload sends crowds to the app behind one server, behind three with an instance each, and behind the peers.
// The peers run at the same time, since all apps only sleep.
func measureOverload(ctx context.Context, shared *harness.Cluster) (rows []row, err error) {
	for _, factor := range []float64{3, 10} {
		var one, three, nginx, caddy rush
		var failures [3]error
		var runs sync.WaitGroup
		runs.Go(func() { nginx, failures[0] = rushPeer(ctx, shared.Dir, startNginx, factor) })
		runs.Go(func() { caddy, failures[1] = rushPeer(ctx, shared.Dir, startCaddy, factor) })
		if one, failures[2] = rushCluster(ctx, shared, 1, factor); failures[2] == nil {
			three, failures[2] = rushCluster(ctx, shared, 3, factor)
		}
		runs.Wait()
		if err := errors.Join(failures[:]...); err != nil {
			return rows, err
		}

		rows = append(rows, one.rows(fmt.Sprintf("overload, %.0fx, one server", factor), "nginx", nginx)...)
		rows = append(rows, three.rows(fmt.Sprintf("overload, %.0fx, three servers", factor), "Caddy", caddy)...)
	}
	return rows, nil
}

func (r rush) rows(name, peer string, other rush) []row {
	figure := func(what, unit string, ours, theirs float64, b bar) row {
		return row{name: name + ": " + what, unit: unit, samples: []float64{ours}, peer: peer, against: []float64{theirs}, bar: b}
	}
	return []row{
		figure("useful answers", "of capacity", r.useful, other.useful, bar{atLeast, 0.8}),
		figure("earlier visitors served in 2 s", "%", r.prompt, other.prompt, bar{atLeast, 95}),
		figure("recovery", "s", r.recovery, other.recovery, bar{atMost, 3}),
	}
}

func rushCluster(ctx context.Context, shared *harness.Cluster, servers int, factor float64) (result rush, err error) {
	self, err := os.Executable()
	if err != nil {
		return result, err
	}
	_, err = fresh(ctx, shared, "overload", func(c *harness.Cluster) ([]row, error) {
		if err := harness.DeployWeb(ctx, c, servers, self, workersCommand); err != nil {
			return nil, err
		}
		defer func() { _, _ = c.Run(context.WithoutCancel(ctx), "destroy", "-auto-approve") }() // The nodes end next.

		var addrs []string
		for _, node := range c.Nodes[:servers] {
			addrs = append(addrs, node.URL)
		}
		result = sendCrowd(ctx, addrs, factor)
		return nil, ctx.Err()
	})
	return result, err
}

func rushPeer(
	ctx context.Context, parent string, start func(context.Context, string, url.URL) (target, func(), error), factor float64,
) (rush, error) {
	self, selfErr := os.Executable()
	addrs, addrErr := freeAddrs(1)
	dir, dirErr := os.MkdirTemp(parent, "peer")
	if err := errors.Join(selfErr, addrErr, dirErr); err != nil {
		return rush{}, err
	}
	if _, err := script(ctx, dir, certificateScript); err != nil {
		return rush{}, err
	}

	address := url.URL{Scheme: "http", Host: addrs[0]}
	cmd := exec.Command(self, workersCommand)
	cmd.Env = append(os.Environ(), "PORT="+address.Port())
	stopApp, err := startServer(ctx, address.Host, cmd)
	if err != nil {
		return rush{}, err
	}
	defer stopApp()

	proxy, stop, err := start(ctx, dir, address)
	if err != nil {
		return rush{}, err
	}
	defer stop()
	return sendCrowd(ctx, []string{proxy.plain}, factor), ctx.Err()
}

// sendCrowd overloads an app that has an instance for each of the addresses. Each visitor stays with one of them.
func sendCrowd(ctx context.Context, addrs []string, factor float64) rush {
	begins := time.Now().Add(quietTime)
	ends := begins.Add(crowdTime)
	var (
		visits                sync.WaitGroup
		mu                    sync.Mutex
		served, asked, prompt float64
		lastSlow              = ends
	)
	visit := func(n int, isRegular bool) {
		sent := time.Now()
		isServed := getFrom(ctx, net.IPv4(127, 10, byte(n/250), byte(1+n%250)), addrs[n%len(addrs)])
		isPrompt := isServed && time.Since(sent) <= promptTime

		mu.Lock()
		defer mu.Unlock()
		if isRegular && !isPrompt && sent.After(lastSlow) {
			lastSlow = sent
		}
		if sent.Before(begins) || sent.After(ends) {
			return
		}
		served += count(isServed)
		asked += count(isRegular)
		prompt += count(isRegular && isPrompt)
	}

	rate := factor * capacity * float64(len(addrs))
	visits.Go(func() {
		for at := begins; at.Before(ends) && harness.Pause(ctx, time.Until(at)) == nil; {
			visits.Go(func() { visit(regulars+rand.N(crowdAddresses), false) })
			at = at.Add(time.Duration(rand.ExpFloat64() / rate * float64(time.Second)))
		}
	})
	isOver := func() bool {
		mu.Lock()
		defer mu.Unlock()
		return time.Since(lastSlow) > 2*giveUpAfter || time.Since(ends) > longestAfter
	}
	for n := 0; !isOver() && harness.Pause(ctx, time.Second/regulars) == nil; n++ {
		visits.Go(func() { visit(n%regulars, true) })
	}
	visits.Wait()

	return rush{
		useful:   served / (capacity * float64(len(addrs)) * crowdTime.Seconds()),
		prompt:   100 * prompt / asked,
		recovery: lastSlow.Sub(ends).Seconds(),
	}
}

func count(isTrue bool) float64 {
	if isTrue {
		return 1
	}
	return 0
}

// getFrom reports whether a visitor with an address gets a page within giveUpAfter.
func getFrom(ctx context.Context, from net.IP, addr string) bool {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: from}, Deadline: time.Now().Add(giveUpAfter)}
	conn, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	defer conn.Close()

	if conn.SetDeadline(dialer.Deadline) != nil {
		return false
	}
	fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: %s\r\n\r\n", webHost)
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	return answer.StatusCode == http.StatusOK
}

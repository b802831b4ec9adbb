//go:build linux

package hosts

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"waypoint/internal/task"
	"waypoint/test/harness"
	"waypoint/test/must"
)

const (
	pace           = 100 * time.Millisecond // between two reads, and between two writes
	connectTimeout = 2 * time.Second        // after which a visitor tries the next address
	requestTimeout = 30 * time.Second
	firstWrites    = 36 // so that a test has something to lose
)

// DialFunc opens a connection from the laptop to an IP address and port.
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// Visitor reads and signs the guestbook all the time, and counts what goes wrong. For each request it asks the laptop's
// resolver, and connects to the first address that answers. It repeats no request.
type Visitor struct {
	url     string
	client  *http.Client
	stop    context.CancelFunc
	running sync.WaitGroup

	mu        sync.Mutex
	count     Count
	confirmed []string  // the names in the entries
	lastWrite time.Time // that was confirmed, or when the visit began
}

// Count is what a Visitor has seen.
type Count struct {
	Reads, FailedReads   int
	Writes, FailedWrites int           // Writes were confirmed
	Lost                 int           // confirmed writes that the guestbook lacks in the end
	Pause                time.Duration // the longest time without a confirmed write
	Failures             []string      // the first ones, with their times
}

// String returns the numbers on one line, and each failure on another.
func (c Count) String() string {
	numbers := fmt.Sprintf("%d reads, %d failed; %d writes, %d failed, %d lost; longest pause of writes %s",
		c.Reads, c.FailedReads, c.Writes, c.FailedWrites, c.Lost, c.Pause.Round(10*time.Millisecond))
	return strings.Join(append([]string{numbers}, c.Failures...), "\n")
}

// WantUnnoticed fails a test unless visitors have not noticed planned work: it must lose no confirmed write, fail no
// read, and pause writes for at most 5 s.
func (c Count) WantUnnoticed(t testing.TB) {
	t.Helper()
	if c.Lost > 0 || c.FailedReads > 0 || c.Pause > 5*time.Second {
		t.Errorf("visitors have noticed: %s", c)
	}
}

// WantNoLoss fails a test if a confirmed write is lost, which not even a failure of machines may cause.
func (c Count) WantNoLoss(t testing.TB) {
	t.Helper()
	if c.Lost > 0 {
		t.Errorf("confirmed writes are lost: %s", c)
	}
}

// Visit starts a Visitor of the guestbook at URL, and returns when it has signed some dozen times. The function that it
// returns ends the visit as Visitor.Stop does, and logs the count.
func (l *Lab) Visit() (stop func() Count) {
	l.t.Helper()
	v := StartVisitor(l.t.Context(), l.URL, l.Dial)
	l.t.Cleanup(v.running.Wait)
	must.NoError(l.t, v.awaitWrites(l.t.Context(), firstWrites))
	return func() Count {
		l.t.Helper()
		count, err := v.Stop(l.t.Context())
		l.t.Logf("the visitor has counted %s", count)
		must.NoError(l.t, err)
		return count
	}
}

// StartVisitor starts a Visitor of the guestbook at a URL that ends with a slash.
func StartVisitor(ctx context.Context, url string, dial DialFunc) *Visitor {
	v := &Visitor{url: url, client: newClient(dial), lastWrite: time.Now()}
	visit, stop := context.WithCancel(ctx)
	v.stop = stop
	for _, send := range []func(context.Context){v.read, v.write} {
		v.running.Go(func() {
			for visit.Err() == nil {
				send(ctx) // Stop lets the request finish
				_ = task.Sleep(visit, pace)
			}
		})
	}
	return v
}

// Stop waits until one more write is confirmed, so that the last pause counts in full. Then it ends the visit, and
// looks for the confirmed writes in the guestbook.
func (v *Visitor) Stop(ctx context.Context) (Count, error) {
	err := v.awaitWrites(ctx, 1)
	v.stop()
	v.running.Wait()
	if err != nil {
		return v.count, err
	}
	var entries string
	err = harness.Until(ctx, time.Minute, func() (err error) {
		entries, err = get(ctx, v.client, v.url+"entries")
		return err
	})
	if err != nil {
		return v.count, err
	}
	for _, name := range v.confirmed {
		if !strings.Contains(entries, "\t"+name+"\n") {
			v.count.Lost++
		}
	}
	return v.count, nil
}

// awaitWrites waits until n more writes are confirmed.
func (v *Visitor) awaitWrites(ctx context.Context, n int) error {
	v.mu.Lock()
	want := v.count.Writes + n
	v.mu.Unlock()
	return harness.Until(ctx, 5*time.Minute, func() error {
		v.mu.Lock()
		defer v.mu.Unlock()
		if v.count.Writes < want {
			return fmt.Errorf("the guestbook confirms no write: %s", v.count)
		}
		return nil
	})
}

func (v *Visitor) read(ctx context.Context) {
	_, err := get(ctx, v.client, v.url)
	v.mu.Lock()
	defer v.mu.Unlock()
	if err != nil {
		v.count.FailedReads++
		v.note(err)
		return
	}
	v.count.Reads++
}

func (v *Visitor) write(ctx context.Context) {
	name := rand.Text()
	_, err := request(ctx, v.client, http.MethodPost, v.url, "name="+name, http.StatusSeeOther)
	v.mu.Lock()
	defer v.mu.Unlock()
	if err != nil {
		v.count.FailedWrites++
		v.note(err)
		return
	}
	v.count.Writes++
	v.confirmed = append(v.confirmed, name)
	v.count.Pause = max(v.count.Pause, time.Since(v.lastWrite))
	v.lastWrite = time.Now()
}

// note keeps a failure, unless there are enough. The caller holds the mutex.
func (v *Visitor) note(err error) {
	if len(v.count.Failures) < 20 {
		v.count.Failures = append(v.count.Failures, time.Now().Format("15:04:05.000 ")+err.Error())
	}
}

func get(ctx context.Context, client *http.Client, url string) (string, error) {
	return request(ctx, client, http.MethodGet, url, "", http.StatusOK)
}

// request sends a form, and returns the body of the response, which must have the status.
func request(ctx context.Context, client *http.Client, method, url, form string, status int) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(form))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return Send(client, req, status)
}

// Send sends a request, and returns the whole body of the response, which must have the status.
func Send(client *http.Client, req *http.Request, status int) (string, error) {
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != status {
		err = fmt.Errorf("%s %s: %s: %.200q", req.Method, req.URL, resp.Status, body)
	}
	return string(body), err
}

func newClient(dial DialFunc) *http.Client {
	return &http.Client{
		Timeout:       requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			DialContext: dial.byName,
			// On a kept connection, Go would repeat a read that has failed.
			DisableKeepAlives: true,
			TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, // a lab has no certificate authority
		},
	}
}

// byName connects to the first address of a host that answers.
func (dial DialFunc) byName(ctx context.Context, network, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	ips, err := dial.lookUp(ctx, host)
	if err != nil {
		return nil, fmt.Errorf("look up %s: %w", host, err)
	}
	var failed []error
	for _, ip := range ips {
		attempt, cancel := context.WithTimeout(ctx, connectTimeout)
		conn, err := dial(attempt, network, net.JoinHostPort(ip, port))
		cancel()
		if err == nil {
			return conn, nil
		}
		failed = append(failed, err)
	}
	return nil, errors.Join(failed...)
}

// lookUp returns the addresses of a host in the order in which the laptop's resolver lists them.
func (dial DialFunc) lookUp(ctx context.Context, host string) ([]string, error) {
	if net.ParseIP(host) != nil {
		return []string{host}, nil
	}
	conn, err := dial(ctx, "udp", LaptopAddr+":53")
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	reply, err := askResolver(ctx, conn, new(dns.Msg).SetQuestion(dns.Fqdn(host), dns.TypeA))
	if err != nil {
		return nil, err
	}
	var ips []string
	for _, record := range reply.Answer {
		if a, ok := record.(*dns.A); ok {
			ips = append(ips, a.A.String())
		}
	}
	if len(ips) == 0 {
		return nil, fmt.Errorf("the answer %s has no address", dns.RcodeToString[reply.Rcode])
	}
	return ips, nil
}

// askResolver sends a question again each second, as the stub resolver of a browser does. Unbound drops an answer that
// has taken it more than 1.9 seconds, and relies on that repetition.
func askResolver(ctx context.Context, conn net.Conn, question *dns.Msg) (reply *dns.Msg, err error) {
	const attempts = 10
	client := &dns.Client{Timeout: time.Second}
	for range attempts {
		reply, _, err = client.ExchangeWithConnContext(ctx, question, &dns.Conn{Conn: conn})
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
	}
	return reply, err
}

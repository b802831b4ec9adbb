//go:build linux

package hosts

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"image"
	"image/png"
	mathrand "math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"waypoint/internal/task"
	"waypoint/test/harness"
)

// App is a web app that keeps records under names, which have lower-case letters and digits.
type App interface {
	// Write succeeds only if the app has confirmed the record.
	Write(ctx context.Context, client *http.Client, name string) error
	// Missing returns those of the names whose records the app lacks, or has only in part.
	Missing(ctx context.Context, client *http.Client, names []string) ([]string, error)
}

// Ledger writes records to an app, and remembers which of them were confirmed. It repeats no request.
type Ledger struct {
	app  App
	dial DialFunc

	mu        sync.Mutex
	confirmed []record // in the order of their confirmations
	failures  []string
}

type record struct {
	name            string
	sent, confirmed time.Time
}

// NewLedger returns an empty ledger for an app.
func NewLedger(app App, dial DialFunc) *Ledger { return &Ledger{app: app, dial: dial} }

// Start sends writes to each of the IP addresses, whatever DNS says, with a pause after each write. So visitors still
// reach a machine that the others have given up. The function that it returns waits for the last answers.
func (l *Ledger) Start(ctx context.Context, pause time.Duration, addrs ...string) (stop func()) {
	var running sync.WaitGroup
	writing, cancel := context.WithCancel(ctx)
	for _, addr := range addrs {
		client := l.dial.clientOf(addr)
		running.Go(func() {
			for writing.Err() == nil {
				_ = l.write(ctx, client) // It notes the failure.
				_ = task.Sleep(writing, pause)
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// clientOf returns a client that sends all requests to one IP address.
func (dial DialFunc) clientOf(ip string) *http.Client {
	client := newClient(dial)
	client.Transport.(*http.Transport).DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		_, port, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, connectTimeout)
		defer cancel()
		return dial(ctx, network, net.JoinHostPort(ip, port))
	}
	return client
}

func (l *Ledger) write(ctx context.Context, client *http.Client) error {
	r := record{name: strings.ToLower(rand.Text()), sent: time.Now()}
	err := l.app.Write(ctx, client, r.name)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.failures = append(l.failures, time.Now().Format("15:04:05.000 ")+err.Error())
		return err
	}
	r.confirmed = time.Now()
	l.confirmed = append(l.confirmed, r)
	return nil
}

// Await waits until n writes that were sent after a time are confirmed. It returns when the first one was confirmed.
func (l *Ledger) Await(ctx context.Context, n int, since time.Time, limit time.Duration) (first time.Time, err error) {
	err = harness.Until(ctx, limit, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		later := slices.DeleteFunc(slices.Clone(l.confirmed), func(r record) bool { return r.sent.Before(since) })
		if len(later) < n {
			last := l.failures[max(0, len(l.failures)-6):]
			return fmt.Errorf("only %d of %d writes are confirmed:\n%s", len(later), n, strings.Join(last, "\n"))
		}
		first = later[0].confirmed
		return nil
	})
	return first, err
}

// Verify returns how many writes were confirmed, and an error unless the app has all of them.
func (l *Ledger) Verify(ctx context.Context) (confirmed int, err error) {
	l.mu.Lock()
	records := slices.Clone(l.confirmed)
	l.mu.Unlock()
	var names, missing []string
	for _, r := range records {
		names = append(names, r.name)
	}
	// Only a request that fails is repeated. A record that is missing for a moment is missing.
	err = harness.Until(ctx, time.Minute, func() (err error) {
		missing, err = l.app.Missing(ctx, newClient(l.dial), names)
		return err
	})
	if err == nil && len(missing) > 0 {
		err = fmt.Errorf("%d of %d confirmed writes are missing, such as %s", len(missing), len(names), missing[0])
		if i := slices.Index(names, missing[0]); i >= 0 {
			err = fmt.Errorf("%w of %s", err, records[i].confirmed.Format("15:04:05.000"))
		}
	}
	return len(names), err
}

// Picture returns the PNG file of a record. It has 16 KB of noise, which depends only on the record's name.
func Picture(name string) []byte {
	noise := image.NewNRGBA(image.Rect(0, 0, 64, 64))
	_, _ = mathrand.NewChaCha8(sha256.Sum256([]byte(name))).Read(noise.Pix) // It never fails,
	var file bytes.Buffer
	_ = png.Encode(&file, noise) // and nor does a buffer.
	return file.Bytes()
}

package keeper

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"time"

	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/internal/task"
)

// unreachableLimit is how long a keeper may be unreachable. A runner whose node has died is back within 20 seconds.
const unreachableLimit = 30 * time.Second

// Remote is the repository of a job's volume on a keeper.
type Remote struct {
	API  volumepb.VolumeServiceClient
	Host string
}

// proxy passes the requests of restic on to a keeper.
type proxy struct {
	Remote
	ctx   context.Context         // the context of all streams, which has the job's credential
	fail  context.CancelCauseFunc // ends ctx
	pipes sync.WaitGroup

	mu           sync.Mutex
	failingSince time.Time // since when no connection could be made; zero if the last attempt has succeeded
}

// withTransport calls fn with a transport to the keeper. The context of fn ends when the keeper is lost or cannot store
// files, because restic by itself would keep trying for a quarter of an hour.
func (r Remote) withTransport(ctx context.Context, fn func(context.Context, *proxy, *http.Transport) error) error {
	p := &proxy{Remote: r}
	p.ctx, p.fail = context.WithCancelCause(ctx)
	defer p.closeAll()
	// A first connection shows at once whether the keeper can be reached.
	conn, err := p.dial(ctx, "", "")
	if err != nil {
		return err
	}
	conn.Close()
	return fn(p.ctx, p, &http.Transport{
		DialContext:         p.dial,
		MaxIdleConnsPerHost: 8,
		IdleConnTimeout:     idleTimeout / 2,
		DisableCompression:  true,
	})
}

// closeAll ends all connections and waits for them. The lock keeps dial from adding a connection in the meantime.
func (p *proxy) closeAll() {
	p.mu.Lock()
	p.fail(nil)
	p.mu.Unlock()
	p.pipes.Wait()
}

// Use calls fn with a URL at which restic on this machine reaches the repository until fn returns. The URL has a
// password, because other users of the machine can connect to its port too.
func (r Remote) Use(ctx context.Context, fn func(ctx context.Context, url string) error) error {
	return r.withTransport(ctx, func(ctx context.Context, p *proxy, transport *http.Transport) error {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return errs.New(errs.Unavailable, "listen for restic: %w", err)
		}
		password := rand.Text()
		server := &http.Server{
			Handler:           p.handler(transport, password),
			ReadHeaderTimeout: idleTimeout,
			ErrorLog:          discardLog(),
		}
		var serving task.WaitGroup
		defer serving.Wait()
		defer server.Close()
		serving.Go(func() { _ = server.Serve(listener) })
		return fn(ctx, fmt.Sprintf("rest:http://restic:%s@%s/", password, listener.Addr()))
	})
}

// handler passes the requests that have the password on to the keeper.
func (p *proxy) handler(transport *http.Transport, password string) http.Handler {
	reverse := &httputil.ReverseProxy{
		Transport:      transport,
		ErrorLog:       discardLog(),
		ModifyResponse: p.checkResponse,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: "keeper"})
			r.Out.Header.Del("Authorization")
		},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, given, _ := r.BasicAuth()
		if subtle.ConstantTimeCompare([]byte(given), []byte(password)) != 1 {
			http.Error(w, "wrong password", http.StatusUnauthorized)
			return
		}
		reverse.ServeHTTP(w, r)
	})
}

func discardLog() *log.Logger { return log.New(io.Discard, "", 0) }

// Delete deletes the repository.
func (r Remote) Delete(ctx context.Context) error {
	return r.withTransport(ctx, func(ctx context.Context, p *proxy, transport *http.Transport) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodDelete, "http://keeper/", nil)
		if err != nil {
			return err
		}
		resp, err := transport.RoundTrip(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		return p.checkResponse(resp)
	})
}

// checkResponse ends the proxy's context after an error of the keeper's disk, with the error's text as the cause.
// Restic would not show that text.
func (p *proxy) checkResponse(resp *http.Response) error {
	if resp.StatusCode < http.StatusInternalServerError {
		return nil
	}
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 512)) // A part of the text is enough.
	err := errs.New(errs.Conflict, "%s", strings.TrimSpace(string(text)))
	p.fail(err)
	return err
}

// dial connects to the keeper through a node. If connections keep failing for unreachableLimit, it ends the proxy's
// context.
func (p *proxy) dial(context.Context, string, string) (net.Conn, error) {
	s, err := p.API.Connect(p.ctx)
	if err == nil {
		_ = s.Send(&volumepb.Chunk{Host: p.Host}) // If Send fails, Recv returns the reason.
		_, err = s.Recv()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil {
		return nil, context.Cause(p.ctx)
	}
	if err != nil {
		if p.failingSince.IsZero() {
			p.failingSince = time.Now()
		} else if time.Since(p.failingSince) > unreachableLimit {
			p.fail(err)
		}
		return nil, err
	}
	p.failingSince = time.Time{}
	ours, theirs := net.Pipe()
	p.pipes.Go(func() {
		stopWatching := context.AfterFunc(p.ctx, func() { ours.Close() })
		defer stopWatching()
		_ = pipe(s, ours) // After an error the request fails, and restic repeats it.
	})
	return theirs, nil
}

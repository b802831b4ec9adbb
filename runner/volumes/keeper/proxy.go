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

// giveUp is how long a keeper may be unreachable. A runner whose node has died is back after less than 20 s.
const giveUp = 30 * time.Second

// Remote is the repository of a job's volume on a keeper.
type Remote struct {
	API  volumepb.VolumeServiceClient
	Host string
}

// proxy passes the requests of restic on to a keeper.
type proxy struct {
	Remote
	ctx   context.Context // of streams, with the credential of the job
	fail  context.CancelCauseFunc
	pipes sync.WaitGroup

	mu      sync.Mutex
	failing time.Time // since when no connection could be made; zero: the last one could
}

// transport calls fn with a transport to the keeper. Its context ends when the keeper is lost or cannot store files:
// restic would try for a quarter of an hour.
func (r Remote) transport(ctx context.Context, fn func(context.Context, *proxy, *http.Transport) error) error {
	p := &proxy{Remote: r}
	p.ctx, p.fail = context.WithCancelCause(ctx)
	transport := &http.Transport{DialContext: p.dial, MaxIdleConnsPerHost: 8, IdleConnTimeout: idleTimeout / 2, DisableCompression: true}
	defer p.wait()
	conn, err := p.dial(ctx, "", "")
	if err != nil {
		return err
	}
	conn.Close()
	return fn(p.ctx, p, transport)
}

// wait ends all connections.
func (p *proxy) wait() {
	p.mu.Lock()
	p.fail(nil)
	p.mu.Unlock()
	p.pipes.Wait()
}

// Use calls fn with a URL at which restic on this machine reaches the repository until fn returns. It has a password,
// because other users of the machine can connect too.
func (r Remote) Use(ctx context.Context, fn func(ctx context.Context, url string) error) error {
	return r.transport(ctx, func(ctx context.Context, p *proxy, transport *http.Transport) error {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return errs.New(errs.Unavailable, "listen for restic: %w", err)
		}
		password, quiet := rand.Text(), log.New(io.Discard, "", 0)
		reverse := &httputil.ReverseProxy{Transport: transport, ErrorLog: quiet, ModifyResponse: p.checkResponse, Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: "keeper"})
			r.Out.Header.Del("Authorization")
		}}
		server := &http.Server{ReadHeaderTimeout: idleTimeout, ErrorLog: quiet, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, given, _ := r.BasicAuth(); subtle.ConstantTimeCompare([]byte(given), []byte(password)) != 1 {
				http.Error(w, "wrong password", http.StatusUnauthorized)
				return
			}
			reverse.ServeHTTP(w, r)
		})}
		var serving task.WaitGroup
		defer serving.Wait()
		defer server.Close()
		serving.Go(func() { _ = server.Serve(listener) })
		return fn(ctx, fmt.Sprintf("rest:http://restic:%s@%s/", password, listener.Addr()))
	})
}

// Delete deletes the repository.
func (r Remote) Delete(ctx context.Context) error {
	return r.transport(ctx, func(ctx context.Context, p *proxy, transport *http.Transport) error {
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

// checkResponse gives up after an error of the keeper's disk, whose text restic does not show.
func (p *proxy) checkResponse(resp *http.Response) error {
	if resp.StatusCode < http.StatusInternalServerError {
		return nil
	}
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 512)) // a part is enough
	err := errs.New(errs.Conflict, "%s", strings.TrimSpace(string(text)))
	p.fail(err)
	return err
}

func (p *proxy) dial(context.Context, string, string) (net.Conn, error) {
	s, err := p.API.Connect(p.ctx)
	if err == nil {
		_ = s.Send(&volumepb.Chunk{Host: p.Host}) // if it fails, Recv returns why
		_, err = s.Recv()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.ctx.Err() != nil:
		return nil, context.Cause(p.ctx)
	case err == nil:
		p.failing = time.Time{}
		ours, theirs := net.Pipe()
		p.pipes.Go(func() {
			defer context.AfterFunc(p.ctx, func() { ours.Close() })()
			_ = pipe(s, ours) // the request fails, and restic repeats it
		})
		return theirs, nil
	case p.failing.IsZero():
		p.failing = time.Now()
	case time.Since(p.failing) > giveUp:
		p.fail(err)
	}
	return nil, err
}

package ui

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/coder/websocket"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/internal/resume"
	"waypoint/internal/task"
)

const (
	// refreshEvery is how often a page is read again though nothing has changed: it says how long ago things were.
	refreshEvery = 10 * time.Second
	// gossipEvery is refreshEvery for pages that show which servers respond, which is not in the state.
	gossipEvery = 2 * time.Second
	// beat is the interval of messages without content. A browser that receives none for three of
	// them connects again, perhaps to another node.
	beat = 500 * time.Millisecond
	// writeLimit ends the connection of a browser that does not read.
	writeLimit = 10 * time.Second
	// maxMessage is the size in bytes of the largest message that a browser may send.
	maxMessage = 64 << 10
)

// socket is the WebSocket of a page.
type socket struct{ *websocket.Conn }

// send sends a value as JSON. It may be called from several goroutines.
func (c *socket) send(ctx context.Context, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, writeLimit)
	defer cancel()
	return c.Write(ctx, websocket.MessageText, data)
}

// giveUp shows the user an error, and waits until the page is left. It returns those that are gone at
// another server or after a login: the browser then connects again.
func (c *socket) giveUp(ctx context.Context, err error) error {
	if temporary(err) || errs.Is(err, errs.Unauthenticated) {
		return err
	}
	if err := c.send(ctx, update{Error: message(err)}); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

// temporary reports whether a stream with this error may work again at another server.
func temporary(err error) bool {
	return errors.Is(err, io.EOF) || errs.Is(err, errs.Unavailable) || errs.Is(err, errs.Canceled) || errs.Is(err, errs.Deadline)
}

// beats shows the browser that the connection works.
func (c *socket) beats(ctx context.Context) error {
	for ticks := time.Tick(beat); ; {
		select {
		case <-ticks:
			if err := c.send(ctx, struct{}{}); err != nil {
				return err
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// sameOrigin reports whether the page that opens a WebSocket is of this site. Browsers send the
// cookie with those of other sites too.
func sameOrigin(r *http.Request) bool {
	origin, err := url.Parse(r.Header.Get("Origin"))
	return err == nil && origin.Host != "" && origin.Host == r.Host
}

// keepOpen serves the WebSocket of a page until the browser leaves it.
func (s *Server) keepOpen(w http.ResponseWriter, r *http.Request, p page) {
	if !sameOrigin(r) {
		s.fail(w, r, nil, errs.New(errs.PermissionDenied, "another site has opened this connection"))
		return
	}
	s.open.Add(1) // before the HTTP server gives the connection away, and no longer waits for it
	defer s.open.Done()
	accepted, err := websocket.Accept(w, r, &websocket.AcceptOptions{InsecureSkipVerify: true}) // of the origin, which sameOrigin has checked
	if err != nil {
		return // Accept has answered
	}
	defer accepted.CloseNow()
	accepted.SetReadLimit(maxMessage)
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(s.closing, cancel)()
	conn := &socket{accepted}
	group := task.NewGroup(ctx)
	group.Go("", conn.beats)
	group.Go("", func(ctx context.Context) error {
		defer group.Stop()
		v, err := s.view(r.WithContext(ctx))
		if err == nil && p.stream != nil {
			err = p.stream(s, v, conn, p)
		} else if err == nil {
			err = s.live(v, conn, p)
		}
		if errs.Is(err, errs.Unauthenticated) {
			return conn.send(ctx, update{Login: true})
		}
		return err
	})
	if err := group.Wait(); err != nil {
		s.cfg.Logger.Debug("a page's connection ended", "path", r.URL.Path, "error", err)
	}
}

// update is a message for the script of a page.
type update struct {
	HTML  string `json:"html,omitempty"`  // of the live region
	Error string `json:"error,omitempty"` // what the page shows is gone
	Login bool   `json:"login,omitempty"` // the session has ended
}

// live sends the live region of a page whenever it has changed.
func (s *Server) live(v *view, conn *socket, p page) error {
	changes := make(chan struct{})
	group := task.NewGroup(conn.CloseRead(v.ctx))
	group.Go("", func(ctx context.Context) error { return s.watch(ctx, v, changes) })
	group.Go("", func(ctx context.Context) error {
		ticks := time.NewTicker(cmp.Or(p.every, refreshEvery))
		defer ticks.Stop()
		var last []byte
		for {
			select {
			case <-changes:
			case <-ticks.C:
			case <-ctx.Done():
				return nil
			}
			var err error
			if last, err = s.refresh(v, conn, p, last); errs.Is(err, errs.Unauthenticated) {
				return err
			}
		}
	})
	return group.Wait()
}

// watch reports changes of the state that the page is about.
func (s *Server) watch(ctx context.Context, v *view, changes chan<- struct{}) error {
	policy := resume.Policy{MinPause: beat, MaxPause: 5 * time.Second, Retry: func(err error) bool { return !errs.Is(err, errs.Unauthenticated) }}
	err := policy.Run(ctx, func(ctx context.Context, progress func()) error {
		watch, err := deploymentpb.NewWatchServiceClient(s.cfg.Conn).Watch(ctx, &deploymentpb.WatchRequest{App: v.app()})
		for err == nil {
			if _, err = watch.Recv(); err == nil {
				progress()
				select {
				case changes <- struct{}{}:
				case <-ctx.Done():
				}
			}
		}
		return err
	})
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// refresh renders the live region, sends it if it is not the last one, and returns it.
func (s *Server) refresh(v *view, conn *socket, p page, last []byte) ([]byte, error) {
	v.now, v.conn.stale = s.cfg.Now(), false
	data, err := p.load(v)
	if errs.Is(err, errs.NotFound) {
		return last, conn.send(v.ctx, update{Error: message(err)})
	}
	if err != nil {
		return last, err
	}
	var out bytes.Buffer
	if err := s.templates[p.template].ExecuteTemplate(&out, "live", content{v, data}); err != nil {
		return last, err
	}
	if bytes.Equal(out.Bytes(), last) {
		return last, nil
	}
	return out.Bytes(), conn.send(v.ctx, update{HTML: out.String()})
}

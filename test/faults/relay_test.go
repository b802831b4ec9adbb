//go:build linux

package faults

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"

	"waypoint/test/faults/network"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// appCommand makes this binary a web app.
const appCommand = "app"

// wordVariable is what the app logs twice a second.
const wordVariable = "WORD"

func serveApp() int {
	go func() {
		for tick := time.Tick(500 * time.Millisecond); ; <-tick {
			fmt.Println(os.Getenv(wordVariable))
		}
	}()
	fmt.Fprintln(os.Stderr, http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "hello")
	})))
	return 1
}

// TestURLsWorkThroughNodesThatAppsCannotReach lets no packet pass between the app's host and
// one node, through which clients use the app. The instance's home node relays.
func TestURLsWorkThroughNodesThatAppsCannotReach(t *testing.T) {
	t.Parallel()
	w, err := newTestbed(1, 3, t.Logf)
	must.NoError(t, err)
	t.Cleanup(func() {
		if err := errors.Join(w.close(), os.RemoveAll(w.dir)); err != nil {
			t.Error(err)
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	must.NoError(t, w.start(ctx))
	self, err := os.Executable()
	must.NoError(t, err)
	t.Cleanup(func() {
		if _, err := w.cluster.Run(context.Background(), "destroy", "-auto-approve"); err != nil {
			t.Error(err)
		}
	})
	must.NoError(t, harness.DeployWeb(ctx, w.cluster, 1, self, appCommand))
	through, err := w.notHome(ctx)
	must.NoError(t, err)
	between := network.Both([]*network.Host{w.host(harness.UserRole, 0)}, []*network.Host{w.nodeHost(through)})
	before := w.network.Counts(between...).Dropped
	defer w.network.Disturb(network.Effect{Cut: true}, between...)()
	var clients sync.WaitGroup
	for range 5 { // each needs a connection to the app
		clients.Go(func() {
			if err := w.get(ctx, w.host(harness.ClientRole, 0), through); err != nil {
				t.Error(err)
			}
		})
	}
	clients.Wait()
	if w.network.Counts(between...).Dropped == before {
		t.Errorf("the app has not tried to reach %s", through.Name)
	}
}

// notHome returns a node that the app's instance is not attached to.
func (w *testbed) notHome(ctx context.Context) (*harness.Node, error) {
	list, err := w.cluster.Instances(ctx)
	if err != nil || len(list) != 1 {
		return nil, fmt.Errorf("%d instances are attached, want 1: %v", len(list), err)
	}
	home, err := harness.NodeByID(ctx, w.cluster, list[0].GetNodeId())
	if home == w.members()[0] {
		return w.members()[1], err
	}
	return w.members()[0], err
}

// get requests the app's page through a node.
func (w *testbed) get(ctx context.Context, from *network.Host, through *harness.Node) error {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return from.Dial(ctx, through.URL)
	}}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://web.localhost/", nil)
	if err != nil {
		return err
	}
	answer, err := client.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if page, err := io.ReadAll(answer.Body); err != nil || string(page) != "hello" {
		return fmt.Errorf("%s has answered with %s: %s, %v", through.Name, answer.Status, page, err)
	}
	return nil
}

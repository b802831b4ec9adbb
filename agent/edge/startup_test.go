package edge

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/testcert"
)

// getLater requests a page in the background. The result is its body, or the error.
func getLater(client *http.Client, url string) <-chan string {
	result := make(chan string, 1)
	go func() {
		var body []byte
		answer, err := client.Get(url)
		if err == nil {
			defer answer.Body.Close()
			body, err = io.ReadAll(answer.Body)
		}
		if err != nil {
			body = []byte(err.Error())
		}
		result <- string(body)
	}()
	return result
}

func TestClientsWaitUntilTheNodeHasCaughtUp(t *testing.T) {
	caughtUp := make(chan struct{})
	c := newCluster(t, func(cfg *Config) { cfg.CaughtUp = caughtUp })
	pair := testcert.SelfSigned(t, time.Hour, "*.localhost")
	plain := getLater(c.client(), "http://web.localhost/")
	secure := getLater(c.secureClient(pair.Leaf), "https://web.localhost/")
	wait.For(t, limit, "both clients", func() bool { return c.edge.clients.Len() == 2 })

	// The node replays its log, in which an earlier version has served too.
	for _, version := range []string{"old", "new"} {
		c.deploy(version, nil)
		c.start("instance-"+version, version, says(version))
		c.release(version)
	}
	c.addCertificate(pair)
	close(caughtUp)
	for _, result := range []<-chan string{plain, secure} {
		if got := <-result; got != "new" {
			t.Errorf("the answer is %q", got)
		}
	}
}

func TestANodeThatCannotCatchUpServesWhatItKnows(t *testing.T) {
	caughtUp := make(chan struct{})
	c := newCluster(t, func(cfg *Config) { cfg.CaughtUp, cfg.Wait = caughtUp, 50*time.Millisecond })
	c.deploy("d1", nil)
	c.start("i1", "d1", says("hello"))
	c.release("d1")
	if code, body := c.get("http://web.localhost/"); body != "hello" {
		t.Errorf("a known host answers %d %s", code, body)
	}
	if code, body := c.get("http://newer.localhost/"); code != http.StatusServiceUnavailable || !strings.Contains(body, "has not caught up") {
		t.Errorf("a host that the node may not know yet answers %d %s", code, body)
	}
	close(caughtUp)
	if code, body := c.get("http://newer.localhost/"); code != http.StatusNotFound {
		t.Errorf("an unknown host answers %d %s", code, body)
	}
}

package edge

import (
	"crypto/tls"
	"io"
	"net/http"
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/hostnamepb"
	"waypoint/test/must"
)

// Package certs has the tests in which an ACME server checks the answers.
func TestChallengesChangeNoOtherHandshakes(t *testing.T) {
	c := serving(t, says("here"))
	set := func(challenge *hostnamepb.Challenge) {
		c.Do(&commandpb.Command_ChallengeSet{ChallengeSet: &commandpb.ChallengeSet{Challenge: challenge}})
	}
	dial := func(host, protocol string) (*tls.Conn, error) {
		conn, err := tls.Dial("tcp", c.addr, &tls.Config{ServerName: host, NextProtos: []string{protocol}, InsecureSkipVerify: true})
		if err == nil {
			t.Cleanup(func() { conn.Close() })
		}
		return conn, err
	}
	own := c.certificate(time.Hour, "*.localhost")
	set(&hostnamepb.Challenge{Token: "http", Answer: "1", Name: "web.localhost"})
	set(&hostnamepb.Challenge{Token: "tls", Answer: "2", Name: "shop.test", Type: hostnamepb.ChallengeType_CHALLENGE_TYPE_TLS_ALPN})
	for host, protocol := range map[string]string{"web.localhost": "acme-tls/1", "shop.test": "http/1.1", "other.test": "http/1.1"} {
		if _, err := dial(host, protocol); err == nil {
			t.Errorf("%s has a certificate for %s", host, protocol)
		}
	}
	for token, want := range map[string]string{"http": "1", "tls": "here", "unknown": "here"} {
		answer, err := c.secureClient(own).Get("https://web.localhost" + challengePath + token)
		must.NoError(t, err)
		body, err := io.ReadAll(answer.Body)
		answer.Body.Close()
		if err != nil || answer.StatusCode != http.StatusOK || string(body) != want {
			t.Errorf("token %s is answered with %q, %v", token, body, err)
		}
	}
	conn, err := dial("shop.test", "acme-tls/1")
	must.NoError(t, err)
	_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: web.localhost\r\nConnection: close\r\n\r\n") // it may be closed already
	if rest, _ := io.ReadAll(conn); len(rest) > 0 {
		t.Errorf("after the handshake of a challenge it says %q", rest)
	}
}

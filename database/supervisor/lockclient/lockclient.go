// Package lockclient calls the servers' lock, which has the JSON API of etcd, from a member of a database.
//
// The package must not know what the keys mean.
package lockclient

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"waypoint/database/supervisor"
	"waypoint/internal/task"
)

const (
	callTimeout = 3 * time.Second
	maxAnswer   = 1 << 20 // bytes
	hedgeDelay  = 100 * time.Millisecond
)

var errNoServer = errors.New("no server offers the lock")

// Access says how to reach the lock.
type Access struct {
	Addrs      []string // IP:port
	ServerName string   // with which to ask for the cluster's certificate
	Authority  []byte   // PEM
	Token      string
}

// ReadAccess reads the files from the servers, which change when servers join or leave.
func ReadAccess() (Access, error) {
	settings, errSettings := supervisor.ReadSettings()
	authority, errAuthority := os.ReadFile(supervisor.ConfigDir + "/lock-ca.pem")
	header, errHeader := os.ReadFile(supervisor.ConfigDir + "/lock-header")
	return Access{
		Addrs:      strings.Fields(settings["lock_addrs"]),
		ServerName: settings["lock_name"],
		Authority:  authority,
		Token:      strings.TrimSpace(strings.TrimPrefix(string(header), "Authorization:")),
	}, errors.Join(errSettings, errAuthority, errHeader)
}

// CallAny returns the first answer of any server. It asks one more server after each short delay, so the request must
// be safe to repeat.
func (a Access) CallAny(ctx context.Context, path string, request, answer any) error {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		body json.RawMessage
		err  error
	}
	results := make(chan result, len(a.Addrs))
	for server := range a.Addrs {
		calls.Go(func() {
			r := result{err: task.Sleep(ctx, time.Duration(server)*hedgeDelay)}
			if r.err == nil {
				r.err = a.Call(ctx, server, path, request, &r.body)
			}
			results <- r
		})
	}
	err := errNoServer
	for range a.Addrs {
		r := <-results
		if r.err == nil {
			return json.Unmarshal(r.body, answer)
		}
		err = r.err
	}
	return err
}

// Call calls the server with a number, modulo the number of servers. It makes a connection for each call, because calls
// are rare and the access may change between them.
func (a Access) Call(ctx context.Context, server int, path string, request, answer any) error {
	if len(a.Addrs) == 0 {
		return errNoServer
	}
	addr := a.Addrs[server%len(a.Addrs)]
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+addr+"/v3/"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	post.Header.Set("Authorization", a.Token)
	transport := &http.Transport{
		DialContext:         (&net.Dialer{Timeout: callTimeout}).DialContext,
		TLSClientConfig:     a.tlsConfig(post.URL.Hostname()),
		TLSHandshakeTimeout: callTimeout,
		DisableKeepAlives:   true,
	}
	response, err := transport.RoundTrip(post)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", addr, response.Status)
	}
	return json.NewDecoder(io.LimitReader(response.Body, maxAnswer)).Decode(answer)
}

// tlsConfig names the lock as the server, and verifies that the certificate is the cluster's for the IP address. The
// standard verification is replaced because it would look for the name in the certificate.
func (a Access) tlsConfig(ip string) *tls.Config {
	verify := func(conn tls.ConnectionState) error {
		options := x509.VerifyOptions{DNSName: ip, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
		options.Roots.AppendCertsFromPEM(a.Authority)
		for _, link := range conn.PeerCertificates[1:] {
			options.Intermediates.AddCert(link)
		}
		_, err := conn.PeerCertificates[0].Verify(options)
		return err
	}
	return &tls.Config{ServerName: a.ServerName, InsecureSkipVerify: true, VerifyConnection: verify}
}

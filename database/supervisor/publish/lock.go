package publish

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
	"time"

	"waypoint/database/supervisor"
)

const (
	callTimeout = 3 * time.Second
	maxAnswer   = 64 << 10 // bytes
)

// access says how to reach the lock.
type access struct {
	addrs      []string // IP:port
	serverName string   // with which to ask for the cluster's certificate
	authority  []byte   // PEM
	token      string
}

// readAccess reads the files from the servers, which change when servers join or leave.
func readAccess() (access, error) {
	settings, errSettings := supervisor.ReadSettings()
	authority, errAuthority := os.ReadFile(supervisor.ConfigDir + "/lock-ca.pem")
	header, errHeader := os.ReadFile(supervisor.ConfigDir + "/lock-header")
	return access{
		addrs:      strings.Fields(settings["lock_addrs"]),
		serverName: settings["lock_name"],
		authority:  authority,
		token:      strings.TrimSpace(strings.TrimPrefix(string(header), "Authorization:")),
	}, errors.Join(errSettings, errAuthority, errHeader)
}

// lockClient calls the lock, which has the JSON API of etcd. The argument "server" of its methods chooses whom to call.
type lockClient struct {
	readAccess func() (access, error)
}

// leaseMessage is a request or an answer about a lease.
type leaseMessage struct {
	ID  int64 `json:"ID,string,omitempty"`
	TTL int64 `json:"TTL,string,omitempty"` // in seconds
}

func (c lockClient) grant(ctx context.Context, server int) (lease int64, err error) {
	var answer leaseMessage
	err = c.call(ctx, server, "lease/grant", leaseMessage{TTL: int64(leaseTTL / time.Second)}, &answer)
	if err == nil && answer.ID == 0 {
		err = errors.New("the answer has no lease")
	}
	return answer.ID, err
}

// keepAlive returns the lease, or zero if it has expired.
func (c lockClient) keepAlive(ctx context.Context, server int, lease int64) (int64, error) {
	var answer struct{ Result leaseMessage }
	err := c.call(ctx, server, "lease/keepalive", leaseMessage{ID: lease}, &answer)
	if err != nil || answer.Result.TTL == 0 {
		return 0, err
	}
	return lease, nil
}

func (c lockClient) put(ctx context.Context, server int, lease int64, key, value string) error {
	request := struct {
		Key   []byte `json:"key"`
		Value []byte `json:"value"`
		Lease int64  `json:"lease,string"`
	}{[]byte(key), []byte(value), lease}
	return c.call(ctx, server, "kv/put", request, &struct{}{})
}

func (c lockClient) revoke(ctx context.Context, server int, lease int64) error {
	return c.call(ctx, server, "lease/revoke", leaseMessage{ID: lease}, &struct{}{})
}

// call makes a connection for each call, because calls are seconds apart and the access may change between them.
func (c lockClient) call(ctx context.Context, server int, path string, request, answer any) error {
	a, err := c.readAccess()
	if err != nil {
		return err
	}
	if len(a.addrs) == 0 {
		return errors.New("no server offers the lock")
	}
	addr := a.addrs[server%len(a.addrs)]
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
	post.Header.Set("Authorization", a.token)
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
func (a access) tlsConfig(ip string) *tls.Config {
	verify := func(conn tls.ConnectionState) error {
		options := x509.VerifyOptions{DNSName: ip, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
		options.Roots.AppendCertsFromPEM(a.authority)
		for _, link := range conn.PeerCertificates[1:] {
			options.Intermediates.AddCert(link)
		}
		_, err := conn.PeerCertificates[0].Verify(options)
		return err
	}
	return &tls.Config{ServerName: a.serverName, InsecureSkipVerify: true, VerifyConnection: verify}
}

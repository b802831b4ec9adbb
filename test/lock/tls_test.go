package lock

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/agent"
	"waypoint/api/clusterpb"
	"waypoint/database/lock"
	"waypoint/internal/wait"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/testcert"
)

// membersScript asks as the Patroni of release 0.2 does, without a server name. Importing etcd makes urllib3 use pyOpenSSL, if that is installed.
const membersScript = `
import sys, urllib3
for modules in ("ssl", "etcd"):
    __import__(modules)
    pool = urllib3.PoolManager(ca_certs=sys.argv[2], cert_reqs="CERT_REQUIRED", retries=0)
    print(pool.request("POST", "https://" + sys.argv[1] + "/v3/cluster/member/list").data.decode())
`

// pythonVerifies reports whether Patroni's libraries accept the server, and find it among the members.
func pythonVerifies(t *testing.T, addr string, ca []byte) bool {
	t.Helper()
	file := filepath.Join(t.TempDir(), "ca.pem")
	must.NoError(t, os.WriteFile(file, ca, 0o600))
	out, err := exec.CommandContext(t.Context(), "/usr/bin/python3", "-c", membersScript, addr, file).CombinedOutput()
	if err != nil && !strings.Contains(string(out), "certificate verify failed") {
		t.Fatalf("%v: %s", err, out)
	}
	return err == nil && strings.Count(string(out), `"https://`+addr+`"`) == 2
}

func TestMembersVerifyAServerWithTheCertificateOfAnOperator(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"ui.example.com", "its address"} {
		t.Run(name, func(t *testing.T) {
			addr, dir, operator := freeAddr(t), t.TempDir(), testcert.NewCA(t)
			if name == "its address" {
				name, _, _ = net.SplitHostPort(addr)
			}
			cert, key := testcert.PEM(t, operator.Issue(t, name))
			must.NoError(t, os.WriteFile(dir+"/cert", cert, 0o600))
			must.NoError(t, os.WriteFile(dir+"/key", key, 0o600))
			node := startAgents(t, 1, agent.Config{HTTP: agent.HTTPConfig{Addr: addr, Cert: dir + "/cert", Key: dir + "/key"}}).Nodes[0]
			databaseToken(t, node.DataDir)

			if !pythonVerifies(t, addr, authorityOf(t, node.DataDir)) {
				t.Error("a member refuses the server")
			}
			if pythonVerifies(t, addr, []byte(testcert.NewCA(t).PEM())) {
				t.Error("a member of another cluster accepts the server")
			}
			roots := x509.NewCertPool()
			roots.AddCert(operator.Cert)
			conn, err := tls.Dial("tcp", addr, &tls.Config{RootCAs: roots, ServerName: name, NextProtos: []string{"http/1.1"}})
			must.NoError(t, err) // others still get the operator's
			conn.Close()

			// Go's handshake is not that of an old member, so only the name can get it the cluster's certificate.
			conn, err = tls.Dial("tcp", addr, &tls.Config{ServerName: lock.ServerName, InsecureSkipVerify: true})
			must.NoError(t, err)
			defer conn.Close()
			ip, _, _ := net.SplitHostPort(addr)
			cluster := x509.VerifyOptions{DNSName: ip, Roots: x509.NewCertPool()}
			cluster.Roots.AppendCertsFromPEM(authorityOf(t, node.DataDir))
			_, err = conn.ConnectionState().PeerCertificates[0].Verify(cluster)
			must.NoError(t, err)
		})
	}
}

func TestMembersVerifyAServerAfterTheAuthorityWasReplaced(t *testing.T) {
	t.Parallel()
	agents := startAgents(t, 1, agent.Config{})
	node := agents.Nodes[0]
	databaseToken(t, node.DataDir)
	conn, err := agents.Dial(agents.Token, agents.Addrs()...)
	must.NoError(t, err)
	defer conn.Close()
	first := authorityOf(t, node.DataDir)
	for n := range 3 {
		if !pythonVerifies(t, node.Info().HTTPAddr, first) {
			t.Fatalf("a member refuses the server after %d replacements", n)
		}
		before := node.Info().CAFingerprint
		_, err := clusterpb.NewClusterClient(conn.Conn()).ReplaceAuthority(t.Context(), &clusterpb.ReplaceAuthorityRequest{})
		must.NoError(t, err)
		wait.For(t, patience, "the next authority", func() bool { return node.Info().CAFingerprint != before })
	}
	last := authorityOf(t, node.DataDir)
	if bytes.Equal(first, last) || !pythonVerifies(t, node.Info().HTTPAddr, first) || !pythonVerifies(t, node.Info().HTTPAddr, last) {
		t.Error("a member refuses the server in the end")
	}
}

// forAddress returns a self-signed certificate for an IP address. Like a node's, it has no DNS name, because Debian's
// Patroni may lack the module that reads names.
func forAddress(t *testing.T, ip string) tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must.NoError(t, err)
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: "node"},
		NotBefore:   time.Now().Add(-time.Hour),
		NotAfter:    time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.ParseIP(ip)},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must.NoError(t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

func TestPatroniNamesTheLockAndVerifiesTheAddress(t *testing.T) {
	t.Parallel()
	for certified, want := range map[string]string{
		"127.0.0.1": "a call with the name " + lock.ServerName,
		"127.0.0.2": "doesn't match", // Patroni logs that
	} {
		dir := t.TempDir()
		events, err := os.OpenFile(dir+"/events", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		must.NoError(t, err)
		defer events.Close()
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			fmt.Fprintln(events, "a call with the name", r.TLS.ServerName)
		}))
		cert := forAddress(t, certified)
		server.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
		server.Config.ErrorLog = log.New(io.Discard, "", 0)
		server.StartTLS()
		defer server.Close()

		etcd := object{"protocol": "https", "hosts": []string{server.Listener.Addr().String()}, "cacert": dir + "/ca.pem"}
		config, err := json.Marshal(object{"scope": "db", "etcd3": etcd})
		must.NoError(t, err)
		writePythonHook(t, dir)
		authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]})
		must.NoError(t, os.WriteFile(dir+"/ca.pem", authority, 0o600))
		must.NoError(t, os.WriteFile(dir+"/patroni.yml", config, 0o600))

		cmd := exec.CommandContext(t.Context(), "patronictl", "--config-file="+dir+"/patroni.yml", "list")
		cmd.Env = append(os.Environ(), "PYTHONPATH="+dir)
		cmd.Stderr = events
		must.NoError(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() }) // it tries again until the test's context ends
		must.NoError(t, harness.Until(t.Context(), patience, func() error {
			got, err := os.ReadFile(events.Name())
			if err == nil && !strings.Contains(string(got), want) {
				err = fmt.Errorf("with a certificate for %s, %q is missing in:\n%s", certified, want, got)
			}
			return err
		}))
	}
}

package lock

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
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
	dbconfig "waypoint/database"
	"waypoint/database/lock"
	"waypoint/database/postgres"
	"waypoint/internal/wait"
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

// firstCall runs patronictl with a member's hook for Python against a server with a certificate for 127.0.0.1. It returns the
// server name of the first handshake, and whether patronictl has accepted the certificate.
func firstCall(t *testing.T, ip string) (serverName string, accepted bool) {
	t.Helper()
	type call struct {
		serverName string
		accepted   bool
	}
	calls := make(chan call, 1)
	note := func(conn *tls.Conn, accepted bool) {
		select {
		case calls <- call{conn.ConnectionState().ServerName, accepted}:
		default:
		}
	}
	type connKey struct{}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		note(r.Context().Value(connKey{}).(*tls.Conn), true)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.Config.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, conn)
	}
	server.Config.ConnState = func(conn net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			note(conn.(*tls.Conn), false)
		}
	}
	listener, err := net.Listen("tcp", ip+":0")
	must.NoError(t, err)
	must.NoError(t, server.Listener.Close())
	server.Listener = listener
	server.StartTLS()
	defer server.Close()

	dir := t.TempDir()
	etcd := object{"protocol": "https", "hosts": []string{listener.Addr().String()}, "cacert": dir + "/ca.pem"}
	config, err := json.Marshal(object{"scope": "db", "etcd3": etcd})
	must.NoError(t, err)
	files := postgres.Engine{}.Files(nil, nil, dbconfig.Lock{ServerName: lock.ServerName})
	must.NoError(t, os.WriteFile(dir+"/sitecustomize.py", []byte(files["python/sitecustomize.py"]), 0o600))
	must.NoError(t, os.WriteFile(dir+"/ca.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	must.NoError(t, os.WriteFile(dir+"/patroni.yml", config, 0o600))

	var output bytes.Buffer
	cmd := exec.Command("patronictl", "--config-file="+dir+"/patroni.yml", "list")
	cmd.Env = append(os.Environ(), "PYTHONPATH="+dir)
	cmd.Stderr = &output
	must.NoError(t, cmd.Start())
	var first *call
	select {
	case c := <-calls:
		first = &c
	case <-time.After(patience):
	}
	_ = cmd.Process.Kill() // it would try again forever
	_ = cmd.Wait()
	if first == nil {
		t.Fatalf("patronictl has not connected:\n%s", &output)
	}
	return first.serverName, first.accepted
}

func TestPatroniNamesTheLockAndVerifiesTheAddress(t *testing.T) {
	t.Parallel()
	for ip, valid := range map[string]bool{"127.0.0.1": true, "127.0.0.2": false} {
		if name, accepted := firstCall(t, ip); name != lock.ServerName || accepted != valid {
			t.Errorf("at %s: it names %q, and accepts the certificate: %t", ip, name, accepted)
		}
	}
}

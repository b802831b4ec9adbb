package database_test

import (
	"bufio"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/database/redis"
	"waypoint/internal/need"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

func TestProxySendsNothingToAMemberBeforeItHasPassedACheck(t *testing.T) {
	need.Programs(t, "haproxy")
	for name, unanswered := range map[string]int32{"at the start": 0, "when its name appears": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := startMember(t)
			socket := startProxy(t, startResolver(t, unanswered), m.port)
			deadline := time.After(wait.Scaled(time.Minute))
			for {
				conn, err := net.Dial("unix", socket)
				if err == nil { // The proxy may not listen yet.
					defer conn.Close()
					_, _ = io.WriteString(conn, "SET\n")
				}
				select {
				case wasPrimary := <-m.writes:
					if !wasPrimary {
						t.Error("the proxy has sent a write to a replica")
					}
					return
				case <-deadline:
					t.Fatal("the proxy sends nothing to the primary")
				case <-time.After(100 * time.Millisecond):
				}
			}
		})
	}
}

// member is a replica of Redis that is slow to answer its first check, and is the primary from its second check on.
type member struct {
	port   int
	checks atomic.Int32
	writes chan bool // whether the member was the primary when the first write came
}

func startMember(t *testing.T) *member {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	m := &member{port: listener.Addr().(*net.TCPAddr).Port, writes: make(chan bool, 1)}
	var serving sync.WaitGroup
	t.Cleanup(func() {
		listener.Close()
		serving.Wait()
	})
	serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			serving.Go(func() { m.serve(conn) })
		}
	})
	return m
}

func (m *member) serve(conn net.Conn) {
	defer conn.Close()
	lines := bufio.NewReader(conn)
	line, err := lines.ReadString('\n')
	switch {
	case err != nil:
	case line == "SET\n":
		select {
		case m.writes <- m.checks.Load() > 1:
		default:
		}
	case m.checks.Add(1) > 1:
		_, _ = io.WriteString(conn, "master\r\n")
	default:
		<-time.After(300 * time.Millisecond)
		_, _ = io.WriteString(conn, "slave\r\n")
	}
}

// startResolver returns the address of a DNS server for which all names are 127.0.0.1, after it has denied some.
func startResolver(t *testing.T, denied int32) string {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	must.NoError(t, err)
	var queries atomic.Int32
	answer := func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetReply(query)
		if queries.Add(1) <= denied {
			reply.Rcode = dns.RcodeNameError
		} else if query.Question[0].Qtype == dns.TypeA {
			header := dns.RR_Header{Name: query.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 600}
			reply.Answer = []dns.RR{&dns.A{Hdr: header, A: net.IPv4(127, 0, 0, 1)}}
		}
		_ = w.WriteMsg(reply)
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = dns.ActivateAndServe(nil, conn, dns.HandlerFunc(answer)) })
	t.Cleanup(func() {
		conn.Close()
		serving.Wait()
	})
	return conn.LocalAddr().String()
}

// startProxy runs HAProxy for one member, and returns the path of the socket at which it listens.
func startProxy(t *testing.T, resolver string, port int) string {
	dir, err := os.MkdirTemp("", "proxy") // The path of t.TempDir is too long for a socket.
	must.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket := filepath.Join(dir, "socket")
	local := strings.NewReplacer(
		"bind :6379", "bind "+socket,
		"6379", strconv.Itoa(port),
		"127.0.0.11:53", resolver,
		"/tmp/", dir+"/",
		"user nobody", "",
		"maxconn 4096", "maxconn 200",
	)
	hosts := []string{"db-1"}
	for name, text := range map[string]string{
		"haproxy.cfg":   database.ProxyConfig(redis.Engine{}, &databasepb.Database{Id: "id"}, hosts),
		"haproxy.state": database.ProxyState(redis.Engine{}, hosts),
	} {
		must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(local.Replace(text)), 0o600))
	}
	cmd := exec.CommandContext(t.Context(), "haproxy", "-db", "-f", filepath.Join(dir, "haproxy.cfg"))
	cmd.Stderr = t.Output()
	must.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return socket
}

package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"waypoint/test/harness"
)

// patience is after how long a probe of etcd gives up a write and tries again:
// one that the lost leader had is answered only after 7 s.
const patience = 250 * time.Millisecond

// etcd is the peer: members on loopback with etcd's defaults, and with TLS like ours.
type etcd struct {
	dir     string // everything is written below it
	load    string // path of the generator of load
	initial string // the members, as etcd's flag wants them
	members []*etcdMember
	clients harness.Host // where the generator runs
}

// etcdMember is one etcd process.
type etcdMember struct {
	name, client, peer string // its name, and the addresses it listens on
	host               harness.Host
	cmd                *exec.Cmd
}

// startEtcd starts three members below dir and waits until all are healthy. hosts is like harness.Cluster.Host.
func startEtcd(ctx context.Context, dir, load string, hosts func(harness.Role, int) harness.Host) (*etcd, error) {
	if hosts == nil {
		hosts = func(harness.Role, int) harness.Host { return harness.Address("127.0.0.1") }
	}
	load, err := filepath.Abs(load)
	if err == nil {
		err = need("etcd", load)
	}
	if err == nil {
		dir, err = os.MkdirTemp(dir, "etcd-") // a benchmark before may have left members of other addresses
	}
	if err != nil {
		return nil, err
	}
	e := &etcd{dir: dir, load: load, clients: hosts(harness.ClientRole, 0)}
	var initial []string
	for i := range 3 {
		addrs, err := freeAddrs(2)
		if err != nil {
			return nil, err
		}
		host := hosts(harness.NodeRole, i)
		onHost := strings.NewReplacer("127.0.0.1", host.Addr()).Replace
		m := &etcdMember{name: fmt.Sprintf("e%d", i+1), client: onHost(addrs[0]), peer: onHost(addrs[1]), host: host}
		e.members = append(e.members, m)
		initial = append(initial, m.name+"="+e.url(m.peer))
	}
	e.initial = strings.Join(initial, ",")
	for _, m := range e.members {
		if err := e.start(m); err != nil {
			e.stop()
			return nil, err
		}
	}
	if err := e.await(ctx); err != nil {
		e.stop()
		return nil, err
	}
	return e, nil
}

func (e *etcd) start(m *etcdMember) error {
	log, err := os.OpenFile(filepath.Join(e.dir, m.name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	m.cmd = exec.Command("etcd", "--name="+m.name, "--data-dir="+filepath.Join(e.dir, m.name),
		"--listen-client-urls="+e.url(m.client), "--advertise-client-urls="+e.url(m.client),
		"--listen-peer-urls="+e.url(m.peer), "--initial-advertise-peer-urls="+e.url(m.peer),
		"--initial-cluster="+e.initial, "--initial-cluster-token=bench", "--auto-tls", "--peer-auto-tls")
	m.cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + e.dir}
	m.cmd.Dir, m.cmd.Stdout, m.cmd.Stderr = e.dir, log, log
	m.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	m.host.Enter(m.cmd)
	return m.cmd.Start()
}

func (e *etcd) url(addr string) string { return "https://" + addr }

// stop ends every member.
func (e *etcd) stop() {
	for _, m := range e.members {
		if m.cmd != nil && m.cmd.Process != nil {
			_ = m.cmd.Process.Kill() // it may have ended already
			_ = m.cmd.Wait()         // killed, as it should be
		}
	}
}

// await waits until every member answers a linearizable read.
func (e *etcd) await(ctx context.Context) error {
	return harness.Until(ctx, 30*time.Second, func() error {
		for _, m := range e.members {
			var health struct{ Health string }
			if err := e.ask(ctx, http.MethodGet, e.url(m.client)+"/health", &health); err != nil {
				return err
			}
			if health.Health != "true" {
				return fmt.Errorf("member %s of etcd is not healthy", m.name)
			}
		}
		return nil
	})
}

// ask calls one of etcd's HTTP methods with an empty request.
func (e *etcd) ask(ctx context.Context, method, url string, reply any) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewBufferString("{}"))
	if err != nil {
		return err
	}
	transport := &http.Transport{
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, // The members make their own certificates.
		DialContext:       func(ctx context.Context, _, addr string) (net.Conn, error) { return e.clients.Dial(ctx, addr) },
		DisableKeepAlives: true,
	}
	res, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	return json.NewDecoder(res.Body).Decode(reply)
}

func (e *etcd) name() string { return "etcd" }

func (e *etcd) generator(ctx context.Context, l load) (*exec.Cmd, error) {
	leader, err := e.leader(ctx)
	if err != nil {
		return nil, err
	}
	endpoints := []string{e.url(leader.client)}
	for _, m := range e.members {
		if m != leader {
			endpoints = append(endpoints, e.url(m.client))
		}
	}
	cmd := exec.CommandContext(ctx, e.load, "-endpoints="+strings.Join(endpoints, ","), "-op="+l.op,
		fmt.Sprintf("-clients=%d", l.clients), fmt.Sprintf("-for=%s", l.last), fmt.Sprintf("-patience=%s", patience))
	e.clients.Enter(cmd)
	return cmd, nil
}

// leader returns the member that leads.
func (e *etcd) leader(ctx context.Context) (*etcdMember, error) {
	for _, m := range e.members {
		var status struct {
			Header struct {
				ID string `json:"member_id"`
			}
			Leader string
		}
		if err := e.ask(ctx, http.MethodPost, e.url(m.client)+"/v3/maintenance/status", &status); err != nil {
			return nil, err
		}
		if status.Leader == status.Header.ID {
			return m, nil
		}
	}
	return nil, errors.New("no member of etcd leads")
}

func (e *etcd) processes(ctx context.Context) ([]int, error) {
	leader, err := e.leader(ctx)
	if err != nil {
		return nil, err
	}
	pids := []int{leader.cmd.Process.Pid}
	for _, m := range e.members {
		if m != leader {
			pids = append(pids, m.cmd.Process.Pid)
		}
	}
	return pids, nil
}

func (e *etcd) stopLeader(ctx context.Context, how syscall.Signal) (stoppedNode, error) {
	leader, err := e.leader(ctx)
	if err != nil {
		return stoppedNode{}, err
	}
	k := stoppedNode{at: time.Now(), again: func(ctx context.Context) error {
		if err := e.start(leader); err != nil {
			return err
		}
		return e.await(ctx)
	}}
	if err := leader.cmd.Process.Signal(how); err != nil {
		return k, err
	}
	_ = leader.cmd.Wait() // it ends by the signal
	return k, nil
}

// freeAddrs returns n addresses on loopback that were free a moment ago.
func freeAddrs(n int) ([]string, error) {
	var addrs []string
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close()
		addrs = append(addrs, l.Addr().String())
	}
	return addrs, nil
}

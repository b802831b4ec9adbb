package lock

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/harness"
	"waypoint/test/must"
)

const leaderKey = "/service/db/leader"

// database is Patroni with PostgreSQL on loopback, and the servers with its lock.
type database struct {
	*testing.T
	servers *harness.Cluster
	ca      []byte
	token   string
	bin     string // of PostgreSQL
}

// postgresBin returns the directory with the programs of PostgreSQL.
func postgresBin(t *testing.T) string {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(found) == 0 {
		t.Fatal("PostgreSQL is not installed: run scripts/setup test")
	}
	return found[0]
}

// unprivileged returns the user for PostgreSQL, which refuses root, and gives it a directory. It is nil for this process's own.
func unprivileged(t *testing.T, dir string) *syscall.Credential {
	if os.Getuid() != 0 {
		return nil
	}
	nobody, err := user.Lookup("nobody")
	must.NoError(t, err)
	must.NoError(t, os.Chown(dir, number(nobody.Uid), number(nobody.Gid)))
	return &syscall.Credential{Uid: uint32(number(nobody.Uid)), Gid: uint32(number(nobody.Gid))}
}

func startServers(t *testing.T) *database {
	d := &database{T: t, servers: harness.ForTest(t, binDir), bin: postgresBin(t)}
	must.NoError(t, d.servers.Start(t.Context(), 3))
	leader := d.leader()
	d.ca, d.token = authorityOf(t, leader.Data), databaseToken(t, leader.Data)
	return d
}

func (d *database) leader() (leader *harness.Node) {
	must.NoError(d, harness.Until(d.Context(), patience, func() (err error) {
		leader, err = d.servers.Leader(d.Context())
		return err
	}))
	return leader
}

// lock returns an endpoint of another server than this one.
func (d *database) lock(not *harness.Node) endpoint {
	other := slices.IndexFunc(d.servers.Nodes, func(n *harness.Node) bool { return n != not })
	return dial(d.T, d.servers.Nodes[other].HTTP, d.ca, d.token)
}

// member is one Patroni with its PostgreSQL.
type member struct {
	*database
	name, dir, addr string
	patroni         *exec.Cmd
}

// startMember starts a member that uses that server first. Failsafe mode is off: it would hide a lost lock.
func (d *database) startMember(name string, first *harness.Node) *member {
	dir, err := os.MkdirTemp("", "patroni-") // another user cannot enter that of the test
	must.NoError(d, err)
	d.Cleanup(func() { must.NoError(d, os.RemoveAll(dir)) })
	m := &member{database: d, name: name, dir: dir, addr: freeAddr(d.T)}
	api := freeAddr(d.T)
	config, err := json.Marshal(object{
		"scope": "db", "name": name, "restapi": object{"listen": api, "connect_address": api},
		"etcd3": object{"protocol": "https", "hosts": []string{first.HTTP}, "cacert": dir + "/ca.pem", "username": "any", "password": d.token},
		"bootstrap": object{
			"dcs":    object{"ttl": 20, "loop_wait": 2, "retry_timeout": 9, "synchronous_mode": true},
			"initdb": []any{"no-sync", object{"auth": "trust"}},
		},
		"postgresql": object{
			"listen": m.addr, "connect_address": m.addr, "data_dir": dir + "/data", "bin_dir": d.bin, "pgpass": dir + "/pgpass",
			"authentication": object{"superuser": object{"username": "postgres"}, "replication": object{"username": "replicator", "password": "secret"}},
			"parameters":     object{"unix_socket_directories": dir, "fsync": "off", "shared_buffers": "8MB"},
			"pg_hba":         []string{"local all all trust", "host all all 127.0.0.0/8 trust", "host replication all 127.0.0.0/8 trust"},
			"basebackup":     []any{"no-sync", object{"checkpoint": "fast"}},
		},
		"watchdog": object{"mode": "off"},
	})
	must.NoError(d, err)
	must.NoError(d, os.WriteFile(dir+"/patroni.yml", config, 0o644))
	must.NoError(d, os.WriteFile(dir+"/ca.pem", d.ca, 0o644))
	writePythonHook(d.T, dir)
	log, err := os.Create(dir + "/log")
	must.NoError(d, err)
	defer log.Close()
	m.patroni = exec.Command("patroni", dir+"/patroni.yml")
	m.patroni.Env = []string{"PATH=" + os.Getenv("PATH"), "PYTHONPATH=" + dir}
	m.patroni.Dir, m.patroni.Stdout, m.patroni.Stderr = dir, log, log
	m.patroni.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: unprivileged(d.T, dir)}
	must.NoError(d, m.patroni.Start())
	d.Cleanup(func() {
		if m.kill(); d.Failed() {
			d.Logf("the log of %s:\n%s", name, m.log())
		}
	})
	return m
}

// kill ends Patroni and PostgreSQL without a goodbye to the lock.
func (m *member) kill() {
	if m.patroni.ProcessState != nil {
		return
	}
	_ = syscall.Kill(-m.patroni.Process.Pid, syscall.SIGKILL)
	_ = m.patroni.Wait()
	file := m.dir + "/data/postmaster.pid"
	text, _ := os.ReadFile(file)
	line, _, _ := strings.Cut(string(text), "\n")
	if pid, err := strconv.Atoi(line); err == nil && pid > 0 && syscall.Kill(pid, syscall.SIGQUIT) == nil {
		wait.For(m, patience, "the end of PostgreSQL", func() bool { _, err := os.Stat(file); return err != nil })
	}
}

func (m *member) log() string {
	text, err := os.ReadFile(m.dir + "/log")
	must.NoError(m, err)
	return string(text)
}

// sql returns the output of a statement, or "" if it fails.
func (m *member) sql(statement string) string {
	ctx, cancel := context.WithTimeout(m.Context(), wait.Scaled(patience))
	defer cancel()
	host, port, _ := net.SplitHostPort(m.addr)
	out, _ := exec.CommandContext(ctx, m.bin+"/psql", "-XAt", "-h", host, "-p", port, "-U", "postgres", "-c", statement).Output()
	return strings.TrimSpace(string(out))
}

func (m *member) awaitPrimary() {
	wait.For(m, patience, m.name+" as the primary", func() bool { return m.sql("select pg_is_in_recovery()") == "f" })
}

// awaitRenewals waits until the member has renewed its lock twice more, so once from beginning to end.
func (m *member) awaitRenewals() {
	const renewed = "the leader with the lock"
	before := strings.Count(m.log(), renewed)
	wait.For(m, patience, "renewals of "+m.name, func() bool { return strings.Count(m.log(), renewed) >= before+2 })
}

func valueOf(key object) string {
	value, _ := base64.StdEncoding.DecodeString(fmt.Sprint(key["value"]))
	return string(value)
}

func TestThePrimaryStaysWhenTheLeaderOfTheServersFails(t *testing.T) {
	t.Parallel()
	d := startServers(t)
	leader := d.leader()
	primary := d.startMember("a", leader)
	primary.awaitPrimary()
	primary.awaitRenewals()
	before := d.lock(leader).get(leaderKey)

	leader.Kill()
	primary.awaitRenewals()
	must.NoError(t, leader.Restart(t.Context()))
	leader = d.leader()
	leader.Signal(syscall.SIGSTOP) // like a machine without power, it does not close its connections
	primary.awaitRenewals()

	if after := d.lock(leader).get(leaderKey); valueOf(before) != "a" || fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("the lock was %v and is %v", before, after)
	}
	if strings.Contains(strings.ToLower(primary.log()), "demot") || primary.sql("create table kept ()") == "" {
		t.Error("the primary was demoted")
	}
}

func TestALeaseHasItsFullTTLAfterAChangeOfLeader(t *testing.T) {
	t.Parallel()
	const ttl = 4 * time.Second
	d := startServers(t)
	leader := d.leader()
	follower := d.lock(leader)
	lease := follower.call("lease/grant", object{"TTL": ttl.Seconds()})["ID"]
	put := follower.call("kv/put", object{"key": []byte(leaderKey), "lease": lease})
	until := follower.watch(object{"key": []byte(leaderKey)})

	leader.Signal(syscall.SIGSTOP)
	stopped := time.Now()
	if !follower.renew(lease) { // it is held during the election
		t.Fatal("the lease is gone")
	}
	renewed := time.Now()
	until(number(put["header"].(object)["revision"]) + 1)
	t.Logf("renewed %v after the leader has stopped, expired %v later", renewed.Sub(stopped), time.Since(renewed))
	if time.Since(stopped) < ttl || time.Since(stopped) > 3*ttl {
		t.Errorf("the lease has expired after %v", time.Since(stopped))
	}
	leader.Signal(syscall.SIGCONT)
	if dial(t, leader.HTTP, d.ca, d.token).renew(lease) {
		t.Error("the old leader has renewed a lease that is gone")
	}
}

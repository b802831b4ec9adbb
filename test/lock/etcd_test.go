package lock

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"waypoint/agent"
	"waypoint/test/loopback"
	"waypoint/test/must"
	"waypoint/test/trials"
)

func number(text any) int {
	n, _ := strconv.Atoi(fmt.Sprint(text))
	return n
}

func freeAddr(t *testing.T) string {
	listener, err := net.Listen("tcp", loopback.AnyPort())
	must.NoError(t, err)
	defer listener.Close()
	return listener.Addr().String()
}

func startEtcd(t *testing.T) endpoint {
	clients, peers := "http://"+freeAddr(t), "http://"+freeAddr(t)
	cmd := exec.CommandContext(t.Context(), "etcd", "--data-dir="+t.TempDir()+"/etcd", "--initial-cluster=default="+peers,
		"--listen-client-urls="+clients, "--advertise-client-urls="+clients, "--listen-peer-urls="+peers, "--initial-advertise-peer-urls="+peers)
	cmd.Env = []string{"ETCD_UNSUPPORTED_ARCH=arm64"}
	must.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	e := endpoint{t: t, client: &http.Client{Transport: &http.Transport{}}, url: clients}
	e.await()
	return e
}

// comparison makes the same calls of etcd and of the nodes.
type comparison struct {
	*testing.T
	*rand.Rand
	etcd  endpoint
	nodes []endpoint

	leases   [][2]string // the IDs that etcd and the nodes have given to each one
	revision int
	seen     map[string]int // kinds of answers
}

func pick[V any](c *comparison, values ...V) V { return values[c.IntN(len(values))] }

// translate replaces etcd's IDs of leases by those of the nodes.
func (c *comparison) translate(value any) string {
	data, err := json.Marshal(value)
	must.NoError(c, err)
	text := string(data)
	for _, ids := range c.leases {
		text = strings.ReplaceAll(text, ids[0], ids[1])
	}
	return text
}

// forget removes what headers say about the server.
func forget(value any) {
	switch value := value.(type) {
	case object:
		for _, name := range []string{"cluster_id", "member_id", "raft_term"} {
			delete(value, name)
		}
		for _, inner := range value {
			forget(inner)
		}
	case []any:
		for _, inner := range value {
			forget(inner)
		}
	}
}

// call calls etcd and one of the nodes, and compares the answers.
func (c *comparison) call(method string, request object) object {
	c.Helper()
	wantStatus, want, err := c.etcd.try(c.Context(), method, request)
	must.NoError(c, err)
	var translated object
	must.NoError(c, json.Unmarshal([]byte(c.translate(request)), &translated))
	status, got, err := pick(c, c.nodes...).try(c.Context(), method, translated)
	must.NoError(c, err)
	if method == "lease/grant" && want["ID"] != nil && got["ID"] != nil {
		c.leases = append(c.leases, [2]string{want["ID"].(string), got["ID"].(string)})
	}
	forget(want)
	if status != wantStatus || c.translate(got) != c.translate(want) {
		c.Fatalf("%s %s\n node: %d %s\n etcd: %d %s", method, c.translate(request), status, c.translate(got), wantStatus, c.translate(want))
	}
	if header, ok := want["header"].(object); ok {
		c.revision = number(header["revision"])
	}
	c.seen[fmt.Sprint(method, " ", status, " ", want["succeeded"])]++
	return want
}

func (c *comparison) key() []byte {
	if c.IntN(100) == 0 {
		return nil
	}
	return []byte(pick(c, "/db/leader", "/db/leader", "/db/members/a", "/db/members/b", "/db/", "/db0", "/db/\x00", "\xff"))
}

func (c *comparison) value() []byte { return []byte(pick(c, "a", "b", "", "\x00\xff")) }

func (c *comparison) keyRange() object {
	return object{"key": c.key(), "range_end": []byte(pick(c, "", "", "", "", "/db0", "/db/members0", "/db/leader", "\x00"))}
}

func (c *comparison) lease() string {
	if len(c.leases) == 0 || c.IntN(20) == 0 {
		return "1234567890123"
	}
	return pick(c, c.leases[max(len(c.leases)-4, 0):]...)[0]
}

func (c *comparison) put() object {
	return object{"key": c.key(), "value": c.value(), "lease": pick(c, "0", c.lease())}
}

func (c *comparison) txn(depth int) object {
	compare := object{"key": c.key(), "result": pick[any](c, nil, nil, "EQUAL", "NOT_EQUAL", "GREATER", "LESS")}
	revision := pick(c, 0, max(c.revision-c.IntN(4), 0))
	switch compare["target"] = pick(c, "CREATE", "MOD", "VALUE", "VERSION"); compare["target"] {
	case "CREATE":
		compare["create_revision"] = revision
	case "MOD":
		compare["mod_revision"] = strconv.Itoa(revision)
	case "VALUE":
		compare["value"] = c.value()
	case "VERSION":
		compare["version"] = c.IntN(3)
	}
	txn := object{"compare": []object{compare}}
	for _, branch := range []string{"success", "failure"} {
		switch n := c.IntN(6); {
		case n < 3:
			txn[branch] = []object{{"request_put": c.put()}}
		case n == 3:
			txn[branch] = []object{{"request_delete_range": c.keyRange()}}
		case n == 4 && depth < 3:
			txn[branch] = []object{{"request_txn": c.txn(depth + 1)}}
		}
	}
	return txn
}

func (c *comparison) randomCall() {
	switch n := c.IntN(20); {
	case n < 4:
		c.call("kv/put", c.put())
	case n < 11:
		c.call("kv/txn", c.txn(1))
	case n < 15:
		c.call("kv/range", c.keyRange())
	case n < 16:
		c.call("kv/deleterange", c.keyRange())
	case n < 17:
		c.call("lease/grant", object{"TTL": pick(c, 600, 600, 3600, 1e10)})
		if old := len(c.leases) - 8; old >= 0 { // etcd has no limit for their number
			c.call("lease/revoke", object{"ID": c.leases[old][0]})
		}
	case n < 18:
		c.call("lease/revoke", object{"ID": c.lease()})
	default:
		c.call("lease/keepalive", object{"ID": c.lease()})
	}
}

// watch begins the same watch on both sides. The function that it returns compares their events.
func (c *comparison) watch(create object) (compare func(revision int)) {
	want, got := c.etcd.watch(create), pick(c, c.nodes...).watch(create)
	return func(revision int) {
		if got, want := c.translate(got(revision)), c.translate(want(revision)); got != want {
			c.Fatalf("watch %s\n node: %s\n etcd: %s", c.translate(create), got, want)
		}
	}
}

func TestRandomCallsGetTheAnswersOfEtcd(t *testing.T) {
	t.Parallel()
	compareWithEtcd(t, 10)
}

// compareWithEtcd makes 50 random calls in each round, under a random watch. Then it lets a lease expire.
func compareWithEtcd(t *testing.T, rounds int) {
	seed := trials.Seed(t)
	t.Logf("%s=%d repeats these calls", trials.EnvSeed, seed)
	c := &comparison{T: t, Rand: rand.New(rand.NewPCG(seed, 0)), etcd: startEtcd(t), seen: map[string]int{}}
	agents := startAgents(t, 3, agent.Config{HTTP: agent.HTTPConfig{LockRate: 100_000}})
	ca, token := authorityOf(t, agents.Nodes[0].DataDir), databaseToken(t, agents.Nodes[0].DataDir)
	for _, node := range agents.Nodes {
		c.nodes = append(c.nodes, dial(t, node.Info().HTTPAddr, ca, token))
	}
	for range rounds {
		key := []byte(pick(c, "/db/", "/db/leader"))
		compare := c.watch(object{
			"key": key, "range_end": []byte(pick(c, "", "/db0", "\x00")), "start_revision": pick(c, 0, c.revision+1, max(c.revision-c.IntN(40), 1)),
			"filters": pick(c, []string{}, []string{}, []string{"NOPUT"}, []string{"NODELETE"}),
		})
		for range 50 {
			c.randomCall()
		}
		c.call("kv/put", object{"key": key}) // the watch sees this or the next one
		last := c.revision
		c.call("kv/deleterange", object{"key": key})
		compare(last)
	}
	for _, kind := range []string{"kv/txn 200 true", "kv/txn 200 <nil>", "kv/txn 404 <nil>", "lease/revoke 200 <nil>"} {
		if c.seen[kind] == 0 {
			t.Errorf("no answer was %q: %v", kind, c.seen)
		}
	}

	lease := c.call("lease/grant", object{"TTL": 4})["ID"]
	c.call("kv/put", object{"key": []byte("/db/members/a"), "lease": lease})
	c.call("kv/put", object{"key": []byte("/db/leader"), "lease": lease})
	c.watch(object{"key": []byte("/db/leader"), "start_revision": c.revision})(c.revision + 1) // until it has expired
	c.call("kv/range", object{"key": []byte{0}, "range_end": []byte{0}})
	c.call("lease/keepalive", object{"ID": lease})
}

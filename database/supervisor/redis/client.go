package redis

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	redigo "github.com/gomodule/redigo/redis"
)

// In every member, member N has these ports plus N on 127.0.0.1, to which HAProxy leads. Sentinel needs addresses that
// last: it remembers them forever, and stalls on names that do not resolve. Containers get a new address at each start,
// perhaps one that another member has had.
const (
	redisPorts    = 7000
	sentinelPorts = 7010
	rsyncPorts    = 7020
)

const (
	redisTimeout    = 2 * time.Second
	sentinelTimeout = time.Second

	// groupName is what Sentinel calls the members that it monitors.
	groupName = "db"
	// eligiblePriority is the replica-priority of a member that Sentinel may promote. With 0 it may not.
	eligiblePriority = "100"
)

// client calls the Redis or the Sentinel at a port of 127.0.0.1.
type client struct {
	port     int
	password string
	timeout  time.Duration // for a whole session
}

// command is a command with its arguments.
type command []any

// run runs commands on a new connection until one fails, and returns their answers.
func (c client) run(ctx context.Context, commands ...command) ([]any, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	conn, err := redigo.DialContext(ctx, "tcp", fmt.Sprint("127.0.0.1:", c.port),
		redigo.DialUsername("member"), redigo.DialPassword(c.password), redigo.DialReadTimeout(c.timeout))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	var answers []any
	for _, words := range commands {
		answer, err := redigo.DoContext(conn, ctx, words[0].(string), words[1:]...)
		if err != nil {
			return nil, err
		}
		answers = append(answers, answer)
	}
	return answers, nil
}

// do is run for commands whose answers do not matter.
func (c client) do(ctx context.Context, commands ...command) error {
	_, err := c.run(ctx, commands...)
	return err
}

// requireReplicas makes a primary refuse writes while fewer replicas are connected.
func (c client) requireReplicas(ctx context.Context, n int) error {
	return c.do(ctx, command{"CONFIG", "SET", "min-replicas-to-write", n})
}

// info is what a Redis says about itself.
type info struct {
	loading       bool
	primary       bool
	replicationID string
	offset        int64 // how much of the replication stream it has

	// These fields describe a primary.
	requiresReplica bool          // it refuses writes while no replica is connected
	replicas        map[int]int64 // the offsets of the replicas that are online, by their numbers

	// These fields describe a replica.
	follows   int // the number of its primary
	linkUp    bool
	copying   bool // it receives all of the primary's data
	rewriting bool // its append-only file is being replaced, or will be, as after such a copy
	eligible  bool
}

func (c client) info(ctx context.Context) (*info, error) {
	answers, err := c.run(ctx, command{"INFO", "replication", "persistence"})
	if err != nil {
		return nil, err
	}
	text, err := redigo.String(answers[0], nil)
	if err != nil {
		return nil, err
	}
	return parseInfo(text), nil
}

func parseInfo(text string) *info {
	fields := map[string]string{}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		fields[name] = value
	}
	number := func(name string) int64 {
		value, _ := strconv.ParseInt(fields[name], 10, 64) // a primary lacks the fields of a replica
		return value
	}
	_, requiresReplica := fields["min_slaves_good_slaves"]
	i := &info{
		loading:         fields["loading"] == "1",
		primary:         fields["role"] == "master",
		replicationID:   fields["master_replid"],
		offset:          number("master_repl_offset"),
		requiresReplica: requiresReplica,
		replicas:        map[int]int64{},
		linkUp:          fields["master_link_status"] == "up",
		copying:         fields["master_sync_in_progress"] == "1",
		rewriting:       fields["aof_rewrite_in_progress"] != "0" || fields["aof_rewrite_scheduled"] != "0",
		eligible:        number("slave_priority") != 0,
	}
	if !i.primary {
		i.follows = int(number("master_port")) - redisPorts
	}
	for n := 0; fields[fmt.Sprint("slave", n)] != ""; n++ {
		// The value is like "ip=127.0.0.1,port=7002,state=online,offset=1234,lag=0".
		_, rest, _ := strings.Cut(fields[fmt.Sprint("slave", n)], ",port=")
		var port int
		var offset int64
		if _, err := fmt.Sscanf(rest, "%d,state=online,offset=%d", &port, &offset); err == nil {
			i.replicas[port-redisPorts] = offset
		}
	}
	return i
}

// vote asks a Sentinel for the primary. While a failover ends, only the second command has the new address.
func (c client) vote(ctx context.Context) (vote, error) {
	answers, err := c.run(ctx,
		command{"SENTINEL", "MASTER", groupName},
		command{"SENTINEL", "GET-MASTER-ADDR-BY-NAME", groupName})
	if err != nil {
		return vote{}, err
	}
	fields, err := redigo.StringMap(answers[0], nil)
	if err != nil {
		return vote{}, err
	}
	epoch, err := strconv.ParseInt(fields["config-epoch"], 10, 64)
	if err != nil {
		return vote{}, err
	}
	addr, err := redigo.Values(answers[1], nil)
	if err != nil {
		return vote{}, err
	}
	var host string
	var port int
	_, err = redigo.Scan(addr, &host, &port)
	return vote{epoch: epoch, primary: port - redisPorts}, err
}

// knowsEligibleReplica asks a Sentinel whether it could promote a replica.
func (c client) knowsEligibleReplica(ctx context.Context) bool {
	answers, err := c.run(ctx, command{"SENTINEL", "REPLICAS", groupName})
	if err != nil {
		return false
	}
	replicas, _ := redigo.Values(answers[0], nil)
	for _, replica := range replicas {
		fields, _ := redigo.StringMap(replica, nil)
		// A member that Sentinel has never reached has the default priority, but further flags.
		if fields["slave-priority"] == eligiblePriority && fields["flags"] == "slave" {
			return true
		}
	}
	return false
}

package docker

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"waypoint/internal/task"
	"waypoint/machine/netns"
)

const (
	// leaderInterval is the longest time between two questions for the leader. No event says that there is none.
	leaderInterval = 30 * time.Second
	// leaderTimeout is short, because a question that has gone to a lost leader hangs until long after the election.
	leaderTimeout = 2 * time.Second
	// demotionTime is how long a demoted leader needs to hand over.
	demotionTime = time.Second

	// ingressNamespace is on each node of a swarm. Its route to the outside is that of the swarm's containers.
	ingressNamespace = "/var/run/docker/netns/ingress_sbox"
)

// Leader is the leader of the swarm. The zero value means that there is none, or that the engine is no manager.
type Leader struct {
	Addr   netip.Addr
	IsSelf bool
}

// FollowLeader calls found with the leader whenever that may have changed. It returns when ctx ends, or the connection
// to the engine.
func FollowLeader(ctx context.Context, e Engine, found func(Leader)) error {
	engine, err := e.Connect()
	if err != nil {
		return err
	}
	defer engine.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	// A new leader begins by marking all nodes as unknown, so each manager has an event.
	ofNodes := client.Filters{}.Add("type", string(events.NodeEventType))
	stream := engine.Events(ctx, client.EventsListOptions{Filters: ofNodes})
	for {
		leader := askForLeader(ctx, engine)
		found(leader)
		select {
		case <-stream.Messages:
		case <-time.After(leaderInterval):
		case err := <-stream.Err:
			return err
		}

		// The event may be this leader's demotion, and a question under way would keep its manager from stopping.
		if leader.IsSelf && task.Sleep(ctx, demotionTime) != nil {
			return ctx.Err()
		}
	}
}

func askForLeader(ctx context.Context, engine *client.Client) Leader {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()

	nodes, _ := engine.NodeList(ctx, client.NodeListOptions{}) // Only a manager with a leader can list them.
	for _, node := range nodes.Items {
		if node.ManagerStatus == nil || !node.ManagerStatus.Leader {
			continue
		}
		addr, _ := netip.ParseAddrPort(node.ManagerStatus.Addr) // An invalid one counts as no leader.
		return Leader{Addr: addr.Addr(), IsSelf: isOwnAddr(addr.Addr())}
	}
	return Leader{}
}

// isOwnAddr spares the engine "docker info", which starts three processes to tell the ID of its node.
func isOwnAddr(addr netip.Addr) bool {
	own, _ := net.InterfaceAddrs() // After an error, the next question brings the answer.
	return slices.ContainsFunc(own, func(other net.Addr) bool {
		prefix, err := netip.ParsePrefix(other.String())
		return err == nil && prefix.Addr() == addr
	})
}

// DialAsContainer opens and closes a TCP connection by the route that the swarm's containers have to the outside. The
// error is fs.ErrNotExist if the engine is in no swarm.
func DialAsContainer(ctx context.Context, addr netip.AddrPort) error {
	return netns.Do(ingressNamespace, func() error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr.String())
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

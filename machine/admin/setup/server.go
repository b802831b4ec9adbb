package setup

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"

	"waypoint/api/clusterpb"
	"waypoint/internal/token"
)

// firstStartDropIn makes the server's unit read firstStartEnv. It is in /run, so a reboot removes it: a server that
// has lost its data must never create a second cluster.
const firstStartDropIn = "/run/systemd/system/waypoint-server.service.d/first-start.conf"

// serverConfigOf returns the configuration of a new server. It keeps what the operator has set.
func (p *Plan) serverConfigOf(m *Machine) string {
	advertised := func(purpose string) string {
		listening := find(m.serverPorts(), func(p port) bool { return p.purpose == purpose })
		return net.JoinHostPort(m.Addr.String(), strconv.Itoa(listening.number))
	}
	add := slices.Concat([]setting{
		{"data_dir", m.facts.DataDir},
		{"name", m.Server},
		{"advertise", advertised("the API")},
		{"gossip_advertise", advertised("gossip")},
		{"public_addr", m.PublicAddr.String()},
	}, m.serverSettings)
	remove := []string{"bootstrap", "join_token"}
	if m.facts.serverConfig.generated() { // The addresses are from an earlier run, and may have changed.
		remove = append(remove, "advertise", "gossip_advertise", "public_addr")
	}
	if p.needsWAN {
		add = append(filter(add, func(s setting) bool { return s.name != "profile" }), setting{"profile", wanProfile})
		remove = append(remove, "profile")
	}
	if _, localDNS := p.takenPorts(m); localDNS != "" {
		add = append(filter(add, func(s setting) bool { return s.name != "dns_addr" }), setting{"dns_addr", localDNS})
		remove = append(remove, "dns_addr")
	}
	return m.facts.serverConfig.edit(remove, add)
}

// createCluster starts the first server of a new cluster.
func (s *Setup) createCluster(ctx context.Context) error {
	founders := filter(s.Plan.Machines, func(m *Machine) bool { return m.firstStart == bootstrap })
	return onEach(founders, func(m *Machine) error {
		if s.restore != nil {
			return restoreSteps{s}.startServer(ctx, m)
		}
		s.options.Progress(m.Name, "creating the cluster")
		return s.startFirst(ctx, m, "WAYPOINT_BOOTSTRAP=true\n")
	})
}

// startFirst starts a server for the first time, with the environment that says how it gets its cluster. If that is
// "", the server goes on with the environment of an interrupted start.
func (s *Setup) startFirst(ctx context.Context, m *Machine, environment string) error {
	err := s.run(ctx, m.facts, "start the server", "start-new-server.sh",
		serverConfig, s.Plan.serverConfigOf(m), firstStartEnv, environment, firstStartDropIn)
	if err != nil {
		return err
	}
	return s.reinspect(ctx, m)
}

func (s *Setup) reinspect(ctx context.Context, m *Machine) error {
	if err := s.host(m).Inspect(ctx); err != nil {
		return err
	}
	m.facts.System = s.host(m).System
	if m.facts.Node == nil {
		return fmt.Errorf("the server runs, but its data is not in %s: set data_dir in %s",
			m.facts.DataDir, serverConfig)
	}
	return nil
}

// startServers starts the servers that are stopped, and then adds the new ones.
func (s *Setup) startServers(ctx context.Context) error {
	existing := filter(s.Plan.Machines, func(m *Machine) bool { return m.facts.Node != nil })
	if err := onEach(existing, func(m *Machine) error { return s.keepServer(ctx, m) }); err != nil {
		return err
	}
	joining := filter(s.Plan.Machines, func(m *Machine) bool { return m.firstStart == join })
	for _, m := range joining { // They all read from the same host, which takes one call at a time.
		if err := copyProviderFiles(ctx, s, m); err != nil {
			return fmt.Errorf("%s: %w", m.Name, err)
		}
	}
	return onEach(joining, func(m *Machine) error {
		s.options.Progress(m.Name, "adding a server")
		// If the cluster has admitted the server already, only the same token lets the server go on.
		if m.facts.firstStart == join && s.survey.cluster.node(m.Server) != nil {
			return s.startFirst(ctx, m, "")
		}
		api := clusterpb.NewClusterClient(s.session.conn)
		reply, err := token.CreateJoin(ctx, api, &clusterpb.CreateJoinTokenRequest{})
		if err != nil {
			return fmt.Errorf("create a join token: %w", err)
		}
		// The cluster runs, so a server that cannot reach it should say why, and not wait.
		return s.startFirst(ctx, m, "WAYPOINT_JOIN_TOKEN="+reply.GetText()+"\nWAYPOINT_JOIN_TIMEOUT=1s\n")
	})
}

// keepServer removes what was only for a server's first start, and starts the server if it is stopped.
func (s *Setup) keepServer(ctx context.Context, m *Machine) error {
	f := m.facts
	var config, firstToken string
	if f.serverConfig.values["bootstrap"] == "true" {
		config = f.serverConfig.edit([]string{"bootstrap"}, nil)
	}
	if f.serverConfig.generated() && s.options.Cluster == nil {
		firstToken = f.DataDir + "/admin.token" // The user has a login by now.
	}
	if !f.Server.Active {
		s.options.Progress(m.Name, "starting the server")
	}
	return s.run(ctx, f, "start the server", "keep-server.sh",
		serverConfig, config, firstStartEnv, firstStartDropIn, firstToken)
}

// awaitVoters waits until the cluster can count on the servers of the plan. The second of two gets no vote.
func (s *Setup) awaitVoters(ctx context.Context) error {
	return s.session.await(ctx, func(c *clusterState) string {
		for _, m := range s.Plan.Machines {
			hasJoined := func(member *clusterpb.Member) bool {
				standsBy := member.Responds() && member.StandsBy(c.members)
				return member.GetNode().GetName() == m.Server && (member.Votes() || standsBy)
			}
			if m.Server != "" && !slices.ContainsFunc(c.members, hasJoined) {
				return fmt.Sprintf(`the server %s does not vote: see "waypoint operator members"`, m.Server)
			}
		}
		return ""
	})
}

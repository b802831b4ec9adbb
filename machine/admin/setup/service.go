package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"waypoint/api/machinepb"
	"waypoint/internal/token"
)

// environmentFor returns the content of the file from which a unit learns how to reach the cluster.
func (s *Setup) environmentFor(tokenText string) string {
	var addrs []string
	for _, node := range s.survey.cluster.nodes() {
		addrs = append(addrs, node.GetAddr())
	}
	return fmt.Sprintf("WAYPOINT_SERVER_ADDR=%s\nWAYPOINT_SERVER_CA=%s\nWAYPOINT_SERVER_TOKEN=%s\n",
		strings.Join(addrs, ","), s.session.ca, tokenText)
}

// startServices registers the machines, and starts their machine services. When it returns, the swarm's ports are
// protected and the mesh works.
func (s *Setup) startServices(ctx context.Context) (err error) {
	if s.survey.cluster, err = s.session.read(ctx); err != nil {
		return err
	}
	// The machines get their addresses in the mesh in the order of the command.
	environments := map[*Machine]string{}
	for _, m := range s.Plan.Machines {
		if environments[m], err = s.register(ctx, m); err != nil {
			return fmt.Errorf("%s: register the machine: %w", m.Name, err)
		}
	}
	err = onEach(s.Plan.Machines, func(m *Machine) error {
		if environments[m] != "" || !m.facts.Service.Active {
			s.options.Progress(m.Name, "starting the machine service")
		}
		return s.run(ctx, m.facts, "start the machine service", "start-service.sh",
			serviceEnv, environments[m], destinationFile, m.Destination)
	})
	if err != nil {
		return err
	}
	if s.Plan.mesh() {
		s.options.Progress("", "waiting for the private network")
	}
	return s.session.await(ctx, s.Plan.networkPending)
}

// register returns the environment of the machine service, or "" if the machine keeps its token.
func (s *Setup) register(ctx context.Context, m *Machine) (string, error) {
	request := &machinepb.RegisterRequest{Machine: &machinepb.Machine{
		Name:        m.Name,
		SystemId:    m.facts.ID,
		Ssh:         m.Destination,
		Addr:        m.Addr.String(),
		PublicAddrs: []string{m.PublicAddr.String()},
		Server:      m.Server,
	}}
	if public := s.survey.cluster.node(m.Server).GetPublicAddrs(); len(public) > 0 {
		request.Machine.PublicAddrs = public
	}
	secret := token.New()
	if m.newService {
		request.SecretHash = secret.Hash()
	}
	reply, err := machinepb.NewMachineServiceClient(s.session.conn).Register(ctx, request)
	if err != nil || !m.newService {
		return "", err
	}
	environment := s.environmentFor(secret.Text(reply.GetMachine().GetTokenId()))
	if m.volumeDir != "" {
		environment += fmt.Sprintf("%s=%s\n", volumeDirSetting, m.volumeDir)
	}
	return environment, nil
}

// networkPending says what keeps the machines of the plan from having their firewall and their mesh. It waits for no
// other machine that is down, or whose own mesh is.
func (p *Plan) networkPending(c *clusterState) string {
	for _, m := range p.Machines {
		facts := c.machine(m.Name).GetFacts()
		switch {
		case facts == nil || p.mesh() && facts.GetMesh() == "" && facts.GetProblem() == "":
			return fmt.Sprintf(`the machine service of %s has not reported: see "journalctl -u waypoint-machine" there`,
				m.Name)
		case facts.GetProblem() != "":
			return fmt.Sprintf("the machine service of %s reports: %s", m.Name, facts.GetProblem())
		case !p.mesh():
			continue
		}
		for _, status := range c.statuses() {
			peer := status.GetMachine()
			planned := slices.ContainsFunc(p.Machines, func(m *Machine) bool { return m.Name == peer.GetName() })
			needed := planned || status.GetUp() && peer.GetFacts().GetMesh() != ""
			if needed && peer.GetName() != m.Name && !slices.Contains(facts.GetMeshPeers(), peer.GetName()) {
				return fmt.Sprintf("the private network does not connect %s and %s: allow port %d/udp between them",
					m.Name, peer.GetName(), p.meshPort)
			}
		}
	}
	return ""
}

package procedure

import (
	"context"
	"fmt"

	"waypoint/api/clusterpb"
	"waypoint/api/machinepb"
	"waypoint/machine/admin/lifecycle"
)

// keepOneManager lets the machine with the only vote manage the swarm alone, once two servers are left. Only then can
// it take over from the other machine. The runners do not do this by themselves, because they cannot tell a cluster
// that stays at two from one in the middle of a replacement. A failure is left to the user.
func (s *Session) keepOneManager(ctx context.Context, c *lifecycle.Cluster) {
	voter := clusterpb.OnlyVoter(c.Members)
	if voter == nil || len(c.Members) != 2 {
		return
	}
	for _, status := range c.Machines {
		m := status.GetMachine()
		other := c.Manager(m.GetName())
		if m.GetServer() != voter.GetNode().GetName() || other == nil {
			continue
		}
		s.Progress(m.GetName(), "making sure that the swarm does not depend on two managers")
		if err := s.demoteOtherManager(ctx, m); err != nil {
			s.todos = append(s.todos, &lifecycle.Todo{
				Text:     fmt.Sprintf("%s cannot take over from %s yet: %v. On %[1]s, run as root:", m.GetName(), other.GetHost(), err),
				Commands: []string{"docker node demote " + other.GetHost()},
			})
		}
	}
}

func (s *Session) demoteOtherManager(ctx context.Context, m *machinepb.Machine) error {
	host := s.reach(ctx, m)[m.GetName()]
	if host == nil {
		return fmt.Errorf("ssh does not reach %s", m.GetName())
	}
	_, err := host.Run(ctx, "demote-manager.sh")
	return err
}

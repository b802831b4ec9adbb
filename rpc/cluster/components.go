package cluster

import (
	"cmp"
	"context"
	"slices"

	"waypoint/api/clusterpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/protocol"
)

// Components lists the builds that the servers talk to: from the state, except for
// command lines, which each node remembers by itself.
func (s *Service) Components(
	ctx context.Context, _ *clusterpb.ComponentsRequest,
) (*clusterpb.ComponentsResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	members := s.cfg.Roster.Members()
	reply := &clusterpb.ComponentsResponse{
		Members:           members,
		ActiveNodeVersion: tx.Meta().NodeVersion,
		Runners:           groupRunners(tx.Runners()),
		Instances:         groupInstances(tx.Instances(nil, "", false)),
	}
	byProgram := func(line *clusterpb.CommandLine) buildKey {
		return keyOf(line.GetUser()+"\x00"+line.GetProgram(), line.GetBuild())
	}
	reply.CallRecords, reply.CommandLines = commandLines(members, s.statuses(ctx, members), byProgram)
	return reply, nil
}

// buildKey tells the builds of one owner (a runner, a deployment or a user) apart by what matters for compatibility.
type buildKey struct{ owner, release, ranges string }

func keyOf(owner string, b *versionpb.Build) buildKey {
	return buildKey{owner, b.GetRelease(), protocol.EncodeRanges(b.GetRanges())}
}

// groupRunners counts runners by name and build. It leaves out the runners inside of commands, which end with them.
func groupRunners(rows []*runnerpb.Runner) []*clusterpb.Runners {
	var groups []*clusterpb.Runners
	byKey := map[buildKey]*clusterpb.Runners{}
	for _, r := range rows {
		if r.GetLocal() {
			continue
		}
		key := keyOf(r.GetName(), r.GetBuild())
		group := byKey[key]
		if group == nil {
			group = &clusterpb.Runners{Name: r.GetName(), Build: r.GetBuild()}
			byKey[key] = group
			groups = append(groups, group)
		}
		if r.GetState() == runnerpb.State_STATE_ATTACHED {
			group.Connected++
		} else {
			group.Disconnected++
		}
	}
	return groups
}

// groupInstances counts the instances of each deployment and build.
func groupInstances(rows []*deploymentpb.Instance) []*clusterpb.Instances {
	var groups []*clusterpb.Instances
	byKey := map[buildKey]*clusterpb.Instances{}
	for _, i := range rows {
		key := keyOf(i.GetDeploymentId(), i.GetBuild())
		group := byKey[key]
		if group == nil {
			group = &clusterpb.Instances{
				App:                i.GetApp(),
				DeploymentId:       i.GetDeploymentId(),
				DeploymentSequence: i.GetDeploymentSequence(),
				Build:              i.GetBuild(),
			}
			byKey[key] = group
			groups = append(groups, group)
		}
		if i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED {
			group.Connected++
		} else {
			group.Disconnected++
		}
	}
	return groups
}

// commandLines merges what the nodes remember, since a command line may have called several nodes. Of the command
// lines with the same key, it returns the one that has called last.
func commandLines(
	members []*clusterpb.Member, answers map[string]status, keyOf func(*clusterpb.CommandLine) buildKey,
) (records []*clusterpb.CallRecord, lines []*clusterpb.CommandLine) {
	byKey := map[buildKey]*clusterpb.CommandLine{}
	for _, m := range members {
		record := &clusterpb.CallRecord{NodeId: m.GetNode().GetId()}
		records = append(records, record)
		answer := answers[record.GetNodeId()]
		if answer.err != nil {
			record.Error = statusProblem(answer.err)
			continue
		}
		record.Since = answer.GetCallersSince()
		record.Incomplete = answer.GetCallersIncomplete()
		for _, line := range answer.GetCallers() {
			key := keyOf(line)
			known := byKey[key]
			if known == nil || known.GetLastSeen().AsTime().Before(line.GetLastSeen().AsTime()) {
				byKey[key] = line
			}
		}
	}
	for _, line := range byKey {
		lines = append(lines, line)
	}
	slices.SortFunc(lines, func(a, b *clusterpb.CommandLine) int {
		return cmp.Or(
			cmp.Compare(a.GetUser(), b.GetUser()),
			b.GetLastSeen().AsTime().Compare(a.GetLastSeen().AsTime()),
			cmp.Compare(a.GetProgram(), b.GetProgram()),
			cmp.Compare(a.GetBuild().GetRelease(), b.GetBuild().GetRelease()),
		)
	})
	return records, lines
}

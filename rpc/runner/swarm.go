package runner

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/call"
)

// GetSwarm returns what is known about the swarm.
func (s *Service) GetSwarm(ctx context.Context, req *runnerpb.GetSwarmRequest) (*runnerpb.GetSwarmResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	if req.GetFence() != nil {
		if err := checkSwarmJob(ctx, tx, req.GetFence()); err != nil {
			return nil, err
		}
	}
	answer := &runnerpb.GetSwarmResponse{Servers: uint32(len(tx.Nodes())), Labels: tx.MachineSettings().GetLabels()}
	for _, node := range tx.Nodes() {
		if node.GetAddr() != "" {
			answer.ServerAddrs = append(answer.ServerAddrs, node.GetAddr())
		}
	}
	slices.Sort(answer.ServerAddrs)
	if req.GetFence() != nil {
		for _, machine := range tx.Machines() {
			answer.Routes = append(answer.Routes, machine.GetFacts().GetRoutes()...)
		}
	}
	describeMachines(tx, answer)
	for _, r := range tx.Runners() {
		if r.GetState() == runnerpb.State_STATE_ATTACHED && r.GetSwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_MANAGER {
			answer.Managers = append(answer.Managers, r.GetHost())
		}
	}
	sealed := tx.Secret(state.SwarmSecret)
	if len(sealed) == 0 {
		return answer, nil
	}
	plain, err := s.cfg.Keyring.Open(sealed, []byte(state.SwarmSecret))
	if err == nil {
		answer.Swarm = &runnerpb.Swarm{}
		err = proto.Unmarshal(plain, answer.Swarm)
	}
	if err != nil {
		return nil, fmt.Errorf("decrypt the record of the swarm: %w", err)
	}
	hash := sha256.Sum256([]byte(answer.Swarm.GetJoinToken()))
	answer.Swarm.JoinTokenHash = hash[:]
	if req.GetFence() == nil {
		answer.Swarm.JoinToken = ""
	}
	return answer, nil
}

// describeMachines adds what decides which engines manage and lead the swarm.
func describeMachines(tx *state.Tx, answer *runnerpb.GetSwarmResponse) {
	// Runners of release 0.7 would make an isolated machine a manager again at once.
	if tx.Meta().NodeVersion < 10 {
		return
	}

	answer.Spare = tx.Spare()
	answer.BootedAt = map[string]*timestamppb.Timestamp{}
	for _, m := range tx.Machines() {
		if booted := m.GetFacts().GetBootedAt(); booted != nil {
			answer.BootedAt[m.GetName()] = booted
		}
		if state.MustNotManage(m) {
			answer.Isolated = append(answer.Isolated, m.GetName())
		}
	}
}

// SetSwarm records the swarm for all machines.
func (s *Service) SetSwarm(ctx context.Context, req *runnerpb.SetSwarmRequest) (*runnerpb.SetSwarmResponse, error) {
	swarm := req.GetSwarm()
	if swarm.GetId() == "" || len(swarm.GetManagers()) == 0 || swarm.GetJoinToken() == "" {
		return nil, errs.New(errs.Invalid, "the swarm needs an ID, managers and a join token")
	}
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	if err := checkSwarmJob(ctx, tx, req.GetFence()); err != nil {
		return nil, err
	}
	plain, err := proto.MarshalOptions{Deterministic: true}.Marshal(&runnerpb.Swarm{
		Id:        swarm.GetId(),
		Managers:  swarm.GetManagers(),
		JoinToken: swarm.GetJoinToken(),
	})
	if err != nil {
		return nil, err
	}
	sealed, err := s.cfg.Keyring.Seal(plain, []byte(state.SwarmSecret), call.From(ctx).RequestID)
	if err != nil {
		return nil, err
	}
	command := &commandpb.Command_SwarmSet{SwarmSet: &commandpb.SwarmSet{Fence: req.GetFence(), Sealed: sealed}}
	_, err = s.cfg.State.Write(ctx, command)
	return &runnerpb.SetSwarmResponse{}, err
}

// checkSwarmJob refuses every caller but the job that fence names, and refuses that job unless it is about the
// swarm. So nobody gets a join token without a job that everybody can see.
func checkSwarmJob(ctx context.Context, tx *state.Tx, fence *deploymentpb.Fence) error {
	attempt := call.From(ctx).Attempt
	ownJob := attempt != nil && fence.GetJobId() == attempt.GetJobId()
	if !ownJob || tx.Job(attempt.GetJobId()).GetSpec().GetOperation() != jobpb.Operation_OPERATION_SWARM {
		return errs.New(errs.PermissionDenied, "only a job about the swarm may do this")
	}
	return nil
}

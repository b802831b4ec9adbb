package sim

import (
	"crypto/sha256"
	"slices"

	"waypoint/api/authpb"
	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/internal/ids"
	"waypoint/protocol"
)

// setUp makes a cluster of the machines with a swarm, perhaps a bucket, and a project that has nothing yet.
func setUp(p *process) {
	first := p.machines[0]
	nodeVersion := protocol.Current().GetNode().GetCurrent()
	if p.lastRelease != nil {
		nodeVersion = protocol.Current().GetNode().GetMin()
	}
	check(errorOf(p.apply(p.name, p.wrap(&commandpb.Bootstrap{
		ClusterId:   "cluster",
		Epoch:       "epoch",
		NodeVersion: nodeVersion,
		Node:        first.node(),
		Token:       &authpb.Token{Id: userToken, Kind: authpb.TokenKind_TOKEN_KIND_USER},
	}))))
	for _, m := range p.machines {
		if m != first {
			join(p, m.node())
		}
		register(p, m)
	}
	if p.shape.hasBucket {
		check(p.send(p.name, userToken, &commandpb.BucketSet{Settings: &bucketpb.Settings{
			Folder: ids.New(), Store: &backuppb.Store{Bucket: "bucket"}, SealedSecrets: sealed(), Recipient: "first",
		}}))
	}
	check(p.send(p.name, userToken, &commandpb.ProjectApply{Name: project, Apps: []string{app}}))
	for _, m := range p.machines {
		m.boot()
	}
	lacksShare := func(m *machine) bool { return m.row().GetSpreadBootId() == "" }
	p.waitUntil(patience, func() bool { return !slices.ContainsFunc(p.machines, lacksShare) })
	runJob(p, &jobpb.Spec{Operation: jobpb.Operation_OPERATION_SWARM, Target: &jobpb.Target{RunnerId: first.runnerID}})
}

func join(p *process, node *clusterpb.Node) {
	hash := sha256.Sum256([]byte(node.GetId()))
	token := &authpb.Token{Id: "join-" + node.GetId(), Kind: authpb.TokenKind_TOKEN_KIND_JOIN, SecretHash: hash[:]}
	check(p.send(p.name, userToken, &commandpb.TokenCreate{Token: token}))
	check(p.send(p.name, "", &commandpb.JoinTokenUse{
		TokenId: token.GetId(), SecretHash: hash[:], CsrKeyHash: hash[:], Serial: node.GetId(), Node: node,
	}))
}

func register(p *process, m *machine) {
	check(p.send(p.name, userToken, &commandpb.MachineRegister{
		Machine: &machinepb.Machine{Name: m.name, SystemId: m.name, Addr: m.name, Server: m.name},
		Token:   &authpb.Token{Id: m.serviceToken()},
	}))
	check(p.send(p.name, userToken, &commandpb.TokenCreate{
		Token: &authpb.Token{Id: m.runnerToken(), Kind: authpb.TokenKind_TOKEN_KIND_RUNNER, Host: m.name},
	}))
}

// sealed stands for any encrypted value, which the state machine never opens.
func sealed() []byte { return []byte("sealed") }

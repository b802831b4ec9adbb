package procedure

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
)

// This file lets a world be the Cluster of a session.

func ref(name string) *apppb.Ref { return &apppb.Ref{Project: "shop", App: name, Workspace: "default"} }

func (w *world) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errors.ErrUnsupported
}

func (w *world) Redial(func([]string) []string) error { return nil }

func (w *world) SaveAddrs(change func([]string) []string) error {
	return w.step(w.t.Context(), "save the context", func() error {
		w.saved = change(w.saved)
		return nil
	})
}

func (w *world) SaveSnapshot(ctx context.Context, path string) error {
	return w.step(ctx, "save a snapshot", func() error {
		w.snapshots++
		return os.WriteFile(path, nil, 0o600)
	})
}

// The flaws that the new release can have.
const (
	doesNotStart     = "does not start"
	crashesAsLeader  = "crashes as the leader"
	failsVisitors    = "fails visitors"
	doesNotReplicate = "does not replicate"
	failsJobs        = "fails jobs"
)

// suffers reports whether a machine runs the new release, and that has a flaw.
func (w *world) suffers(b *box, flaw string) bool { return w.flaw == flaw && b.running == newRelease }

func (w *world) visit(ctx context.Context, addr, _ string) error {
	return w.step(ctx, "visit.Get "+addr, func() error {
		if w.suffers(w.box(strings.TrimSuffix(addr, ":9704")), failsVisitors) {
			return errors.New("status 500")
		}
		return nil
	})
}

func (w *world) hasQuorum() bool {
	up := w.where(func(b *box) bool { return b.member && b.serverUp })
	return 2*len(up) > len(w.where(func(b *box) bool { return b.member }))
}

func (w *world) Invoke(ctx context.Context, _ string, request, reply any, _ ...grpc.CallOption) error {
	return w.step(ctx, fmt.Sprintf("%T", request), func() error {
		if w.read(reply) {
			return nil
		}
		if !w.hasQuorum() {
			return errs.New(errs.Unavailable, "no quorum")
		}
		w.lead(request, reply)
		return nil
	})
}

// read answers the calls that need no quorum, and reports false for the others.
func (w *world) read(reply any) bool {
	switch reply := reply.(type) {
	case *machinepb.CheckResponse, *clusterpb.ComponentsResponse, *jobpb.ListResponse:
	case *versionpb.GetResponse:
		reply.ClusterId = clusterID
	case *clusterpb.MembersResponse:
		for _, b := range w.where(func(b *box) bool { return b.member }) {
			node := &clusterpb.Node{
				Id: b.id, Name: b.name, Addr: b.name + ":9701", UrlAddr: b.name + ":9704", Build: b.build(), BootId: fmt.Sprint(b.boots),
			}
			member := &clusterpb.Member{Node: node, Suffrage: "voter", Leader: b.name == w.leader}
			if b.serverUp {
				member.Gossip = "alive"
			}
			reply.Members = append(reply.Members, member)
		}
	case *runnerpb.ListResponse:
		if time.Now().Before(w.runnersReturnAt) {
			break
		}
		for _, b := range w.where(func(b *box) bool { return b.listed }) {
			runner := &runnerpb.Runner{Id: b.id, Host: b.name, Build: b.build()}
			if b.runnerUp {
				runner.State = runnerpb.State_STATE_ATTACHED
			}
			if !w.noSwarm {
				runner.SwarmRole = b.role
			}
			reply.Runners = append(reply.Runners, runner)
		}
	case *machinepb.ListResponse:
		for _, b := range w.where(func(b *box) bool { return b.listed || b.member }) {
			reply.Machines = append(reply.Machines, w.status(b))
			b.advanceDrain()
		}
	case *deploymentpb.StatusResponse:
		w.describeApps(reply)
	case *databasepb.ListDatabasesResponse:
		status := &databasepb.Status{Database: &databasepb.Database{App: ref("db")}}
		for i, b := range w.database {
			member := &databasepb.MemberStatus{Member: &databasepb.Member{Host: b.name}}
			if b.on && b.inSwarm {
				member.Role = databasepb.Role(i + 1)
			}
			status.Members = append(status.Members, member)
		}
		reply.Databases = []*databasepb.Status{status}
	case *volumepb.ListResponse:
		reply.Volumes = w.volumes()
	case *copiespb.ListResponse:
		reply.Volumes = []*copiespb.Volume{w.copies()}
	default:
		return false
	}
	return true
}

func (w *world) describeApps(reply *deploymentpb.StatusResponse) {
	d := &deploymentpb.Deployment{App: ref("web"), Plugin: "docker", Status: deploymentpb.Status_STATUS_SUCCEEDED}
	hasLostSwarm := len(w.where(func(b *box) bool { return !b.on })) > 1
	reply.Apps = []*deploymentpb.AppStatus{{
		App: ref("web"), Deployment: d, Released: d, Healthy: !hasLostSwarm || w.isRedeployed, Urls: []string{"https://shop.test/"},
	}}

	// The last machine shows this flaw, so that the others must go back too.
	if w.suffers(w.box("a"), doesNotReplicate) {
		subject := &deploymentpb.Subject{App: ref("pages")}
		reply.Problems = []*deploymentpb.Problem{{Key: "behind", Kind: "volume-behind", Title: "a copy is behind", Subject: subject}}
	}
}

func (b *box) build() *versionpb.Build { return &versionpb.Build{Release: b.running} }

// advanceDrain ends a phase that a client has seen once.
func (b *box) advanceDrain() {
	switch b.drain.GetPhase() {
	case machinepb.Drain_PHASE_DRAINING:
		b.drain = &machinepb.Drain{Reason: b.drain.GetReason(), Phase: machinepb.Drain_PHASE_DRAINED}
	case machinepb.Drain_PHASE_RESUMING:
		b.drain = nil
	}
}

func (w *world) status(b *box) *machinepb.Status {
	m := &machinepb.Machine{Name: b.name}
	if b.member {
		m.Server = b.name
	}
	registered := b.listed
	if registered {
		m.Ssh, m.SystemId, m.Drain, m.Facts = b.name, b.id, b.drain, &machinepb.Facts{Build: b.build()}
	}
	return &machinepb.Status{Machine: m, Registered: registered, Up: b.member && b.serverUp || b.runnerUp}
}

func (w *world) volumes() []*volumepb.Volume {
	plain := &deploymentpb.Volume{Workspace: "default", Name: "uploads", Host: w.volume.name}
	var problem string
	if w.missing {
		problem = "missing"
		plain.MissingSince = timestamppb.Now()
	}
	backups := &volumepb.Backups{App: ref("web"), Keepers: []*volumepb.Keeper{{Host: "a", BackedUpAt: timestamppb.Now()}}}
	return []*volumepb.Volume{
		{Project: "shop", Volume: plain, Backups: backups, Problem: problem},
		{Project: "shop", Volume: &deploymentpb.Volume{Workspace: "default", Name: "pages"}, Copies: w.copies()},
	}
}

// copies returns a volume of which a, b and c have copies. Only b is known to have all confirmed writes.
func (w *world) copies() *copiespb.Volume {
	v := &copiespb.Volume{Writer: w.writer.name, Confirmers: []string{"b"}, Phase: copiespb.Volume_PHASE_ACTIVE}
	for _, b := range w.boxes[:3] {
		if b.listed {
			v.Holders = append(v.Holders, &copiespb.Holder{Machine: b.name})
		}
	}
	return v
}

// lead answers the calls that need a leader.
func (w *world) lead(request, reply any) {
	switch request := request.(type) {
	case *machinepb.GetSettingsRequest:
		reply.(*machinepb.GetSettingsResponse).Settings = &machinepb.Settings{Labels: w.labels}
	case *authpb.ListTokensRequest:
		reply := reply.(*authpb.ListTokensResponse)
		for _, name := range w.revoked {
			reply.Tokens = append(reply.Tokens, &authpb.Token{Host: name, RevokedAt: timestamppb.Now()})
		}
	case *machinepb.LabelRequest:
		w.labels = append(w.labels, &machinepb.Labels{Machine: request.GetName(), Values: request.GetSet()})
	case *machinepb.DrainRequest:
		w.box(request.GetName()).drain = &machinepb.Drain{Reason: request.GetReason(), Phase: machinepb.Drain_PHASE_DRAINING}
		w.forbid(len(w.where(func(b *box) bool { return b.drain != nil })) > 1, "drains a second machine")
	case *machinepb.ResumeRequest:
		b := w.box(request.GetName())
		b.drain = &machinepb.Drain{Reason: b.drain.GetReason(), Phase: machinepb.Drain_PHASE_RESUMING}
	case *copiespb.MoveRequest:
		w.writer = w.box("b")
		if request.GetAcceptLoss() {
			w.writer = w.box("a")
		}
	case *clusterpb.RemoveNodeRequest:
		w.where(func(b *box) bool { return b.id == request.GetNode() })[0].member = false
	case *machinepb.RemoveRequest:
		b := w.box(request.GetName())
		w.forbid(b.member || b.serverUp || b.runnerUp, "forgets a machine that still takes part")
		b.listed = false
		w.revoked = append(w.revoked, request.GetName())
		if b == w.writer && w.box("b").on {
			w.writer = w.box("b")
		}
	case *clusterpb.TransferLeaderRequest:
		if b := w.box(request.GetNode()); w.suffers(b, crashesAsLeader) {
			b.boots++
		} else {
			w.leader = b.name
		}
	case *jobpb.SubmitRequest:
		job := &jobpb.Job{State: jobpb.State_STATE_SUCCEEDED, EndedAt: timestamppb.Now()}
		reply.(*jobpb.SubmitResponse).Job = job
		if target := w.where(func(b *box) bool { return b.id == request.GetSpec().GetTarget().GetRunnerId() })[0]; w.suffers(target, failsJobs) {
			job.State = jobpb.State_STATE_FAILED
		}
		w.box("d").role = manager // The runners choose another manager.
	default:
		w.forbid(true, "is unknown")
	}
}

func (w *world) RunJob(ctx context.Context, spec *jobpb.Spec) error {
	return w.step(ctx, spec.GetOperation().String(), func() error {
		w.forbid(!w.hasQuorum(), "needs a quorum")
		target := w.box(spec.GetTarget().GetHost())
		switch spec.GetOperation() {
		case jobpb.Operation_OPERATION_SWARM:
			lost := w.box(spec.GetLostMachine())
			w.forbid(lost.runnerUp || target.role != manager, "cannot expel the machine")
			lost.inSwarm = false
			w.missing = w.missing || lost == w.volume
		case jobpb.Operation_OPERATION_VOLUME_BACKUP:
			w.forbid(target != w.volume, "backs up a machine without the volume")
			w.backedUp = w.writes
		case jobpb.Operation_OPERATION_VOLUME_RESTORE:
			w.forbid(w.backedUp < w.writes, "replaces files with an older backup")
			w.volume, w.missing = target, false
		case jobpb.Operation_OPERATION_REDEPLOY:
			w.forbid(w.missing || !w.writer.listed, "starts an app without its files")
			w.isRedeployed = true
		case jobpb.Operation_OPERATION_DATABASE_REPAIR:
			free := w.where(func(b *box) bool { return b.listed })
			w.database = slices.Clone(free[:min(3, len(free))])
		default:
			w.forbid(true, "is unknown")
		}
		return nil
	})
}

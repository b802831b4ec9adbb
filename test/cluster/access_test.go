package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/cluster"
	"waypoint/errs"
	"waypoint/protocol"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// admitted is the whole table of access: who may call which method. A method
// that is not in it fails the test. Package rpc/serve tests it with the credentials of jobs.
var admitted = map[string]string{
	"waypoint.version.Version/Get": "anonymous user runner entrypoint node",

	"waypoint.auth.Auth/CreateToken": "user node",
	"waypoint.auth.Auth/Invite":      "user",
	"waypoint.auth.Auth/ListTokens":  "user",
	"waypoint.auth.Auth/RevokeToken": "user",
	"waypoint.auth.Auth/WhoAmI":      "user runner",

	"waypoint.project.ProjectService/ApplyProject":   "user job",
	"waypoint.project.ProjectService/GetProject":     "user job",
	"waypoint.project.ProjectService/ListProjects":   "user job",
	"waypoint.project.ProjectService/DestroyProject": "user",
	"waypoint.project.ProjectService/DestroyApp":     "user",
	"waypoint.project.ProjectService/Allow":          "user",
	"waypoint.project.ProjectService/ListSecrets":    "user job",
	"waypoint.project.ProjectService/GetFiles":       "user",
	"waypoint.project.ProjectService/GetSecrets":     "user job",
	"waypoint.project.ProjectService/UpdateSecrets":  "job",
	"waypoint.project.ProjectService/ChangeSecrets":  "user",
	"waypoint.project.ProjectService/ListWorkspaces": "user job",

	"waypoint.catalog.CatalogService/Choose": "user",
	"waypoint.catalog.CatalogService/Report": "job",
	"waypoint.catalog.CatalogService/Search": "user",
	"waypoint.catalog.CatalogService/Get":    "user",

	"waypoint.workspace.WorkspaceService/Inspect":      "user job",
	"waypoint.workspace.WorkspaceService/BeginFork":    "job",
	"waypoint.workspace.WorkspaceService/CopySettings": "job",
	"waypoint.workspace.WorkspaceService/GetSources":   "job",
	"waypoint.workspace.WorkspaceService/FinishFork":   "job",
	"waypoint.workspace.WorkspaceService/Forget":       "job",
	"waypoint.workspace.RestoreService/ListBackups":    "user",
	"waypoint.workspace.RestoreService/GetWork":        "job",
	"waypoint.workspace.RestoreService/Advance":        "job",

	"waypoint.checkpoint.SavedImageService/FindImage": "job",
	"waypoint.checkpoint.SavedImageService/PutBlob":   "job",
	"waypoint.checkpoint.SavedImageService/GetBlob":   "job",

	"waypoint.recipe.RecipeService/Put":  "job",
	"waypoint.recipe.RecipeService/List": "job",
	"waypoint.recipe.RecipeService/Open": "job",

	"waypoint.outdated.OutdatedService/List":                  "user job",
	"waypoint.deployment.DeploymentService/FindEphemeralData": "job",
	"waypoint.outdated.OutdatedService/Report":                "job",
	"waypoint.outdated.OutdatedService/Configure":             "user",

	"waypoint.config.Config/Set":       "user job",
	"waypoint.config.Config/Get":       "user job",
	"waypoint.config.Config/ListNames": "user job",
	"waypoint.config.Config/SetPolicy": "user job",
	"waypoint.config.Config/GetPolicy": "user job",

	"waypoint.config.Config/ListHistory": "user",
	"waypoint.config.Config/GetHistory":  "user",
	"waypoint.config.Config/PlanRevert":  "user",
	"waypoint.config.Config/Revert":      "user",
	"waypoint.config.Config/Erase":       "user",

	"waypoint.deployment.WatchService/Watch": "user job",

	"waypoint.database.DatabaseService/ListDatabases":   "user job",
	"waypoint.database.DatabaseService/ApplyDatabase":   "user job",
	"waypoint.database.DatabaseService/DeleteDatabase":  "job",
	"waypoint.database.DatabaseService/ReplaceDatabase": "job",
	"waypoint.database.DatabaseService/GetUses":         "job",
	"waypoint.database.DatabaseService/GetSecrets":      "user job",
	"waypoint.database.DatabaseService/GetURL":          "job",
	"waypoint.database.DatabaseService/RequestBackup":   "user",
	"waypoint.database.DatabaseService/ReportContainer": "runner",

	"waypoint.notify.NotifyService/AddTarget":    "user",
	"waypoint.notify.NotifyService/ListTargets":  "user",
	"waypoint.notify.NotifyService/RemoveTarget": "user",
	"waypoint.notify.NotifyService/TestTarget":   "user",

	"waypoint.bucket.BucketService/Setup":       "user",
	"waypoint.bucket.BucketService/Get":         "user job",
	"waypoint.bucket.BucketService/GetRecovery": "user",
	"waypoint.bucket.BucketService/SetSchedule": "user",
	"waypoint.bucket.BucketService/ClearMark":   "user",

	"waypoint.debug.DebugService/Collect": "user node",

	"waypoint.trash.TrashService/List":     "user",
	"waypoint.trash.TrashService/Undelete": "user",
	"waypoint.trash.TrashService/Empty":    "user",

	"waypoint.history.HistoryService/List":          "user",
	"waypoint.history.HistoryService/ListDestroyed": "user",
	"waypoint.history.HistoryService/PlanRestore":   "user",

	"waypoint.journal.JournalService/Find":         "user",
	"waypoint.journal.JournalService/GetTimeline":  "user",
	"waypoint.journal.JournalService/ListVersions": "user",
	"waypoint.journal.JournalService/FindForJob":   "job",
	"waypoint.journal.JournalService/Read":         "job",

	"waypoint.port.PortService/List":         "user job",
	"waypoint.port.PortService/Check":        "user job",
	"waypoint.port.PortService/ChangeRanges": "user",

	"waypoint.preview.PreviewService/List":         "user",
	"waypoint.preview.PreviewService/Open":         "user",
	"waypoint.preview.PreviewService/Destroy":      "user",
	"waypoint.preview.PreviewService/Configure":    "user job",
	"waypoint.preview.PreviewService/MarkPrepared": "job",

	"waypoint.schedule.ScheduleService/List":     "user job",
	"waypoint.schedule.ScheduleService/ListRuns": "user",
	"waypoint.schedule.ScheduleService/GetRun":   "user",
	"waypoint.schedule.ScheduleService/Start":    "user",
	"waypoint.schedule.ScheduleService/Stop":     "user",

	"waypoint.checkpoint.BackupService/Status":   "user",
	"waypoint.checkpoint.BackupService/Verify":   "job",
	"waypoint.checkpoint.BackupService/Finish":   "job",
	"waypoint.checkpoint.BackupService/LeaveOut": "job",
	"waypoint.checkpoint.BackupService/Forget":   "user",
	"waypoint.checkpoint.BackupService/SetTest":  "user",

	"waypoint.volume.VolumeService/List":        "user job",
	"waypoint.volume.VolumeService/GetPassword": "user",
	"waypoint.volume.VolumeService/Configure":   "user job",
	"waypoint.volume.VolumeService/GetStore":    "job",
	"waypoint.volume.VolumeService/GetWork":     "job",
	"waypoint.volume.VolumeService/Report":      "job",
	"waypoint.volume.VolumeService/ListOnHost":  "runner job",
	"waypoint.volume.VolumeService/Observe":     "runner job",
	"waypoint.volume.VolumeService/Connect":     "job node",
	"waypoint.volume.VolumeService/Accept":      "runner",
	"waypoint.volume.VolumeService/OpenFiles":   "user",
	"waypoint.volume.VolumeService/AcceptFiles": "job",

	"waypoint.volume.WorkspaceVolumeService/ListSources":  "job",
	"waypoint.volume.WorkspaceVolumeService/Fork":         "job",
	"waypoint.volume.WorkspaceVolumeService/GetLeftovers": "job",
	"waypoint.volume.WorkspaceVolumeService/Drop":         "job",

	"waypoint.deployment.DeploymentService/CreateBuild":       "user job",
	"waypoint.deployment.DeploymentService/FinishBuild":       "user job",
	"waypoint.deployment.DeploymentService/ListBuilds":        "user job",
	"waypoint.deployment.DeploymentService/GetArtifact":       "user job",
	"waypoint.deployment.DeploymentService/CreateDeployment":  "user job",
	"waypoint.deployment.DeploymentService/StartDeployment":   "job",
	"waypoint.deployment.DeploymentService/FinishDeployment":  "user job",
	"waypoint.deployment.DeploymentService/DestroyDeployment": "user job",
	"waypoint.deployment.DeploymentService/GetDeployment":     "user job",
	"waypoint.deployment.DeploymentService/ListDeployments":   "user job",
	"waypoint.deployment.DeploymentService/CreateRelease":     "user job",
	"waypoint.deployment.DeploymentService/FinishRelease":     "user job",
	"waypoint.deployment.DeploymentService/ListReleases":      "user job",
	"waypoint.deployment.DeploymentService/ListInstances":     "user job",
	"waypoint.deployment.DeploymentService/Status":            "user job",

	"waypoint.deployment.InstanceService/Restart": "user",
	"waypoint.deployment.InstanceService/Scale":   "user job",

	"waypoint.hostname.HostnameService/AddPortHostname":   "user",
	"waypoint.hostname.HostnameService/AddHostname":       "user",
	"waypoint.hostname.HostnameService/DeleteHostname":    "user",
	"waypoint.hostname.HostnameService/ListHostnames":     "user job",
	"waypoint.hostname.HostnameService/GetSettings":       "user",
	"waypoint.hostname.HostnameService/SetSettings":       "user",
	"waypoint.hostname.HostnameService/ListVisitable":     "user",
	"waypoint.hostname.HostnameService/GetURL":            "user",
	"waypoint.hostname.HostnameService/ReserveURLs":       "job",
	"waypoint.hostname.HostnameService/AddCertificate":    "user",
	"waypoint.hostname.HostnameService/DeleteCertificate": "user",
	"waypoint.hostname.HostnameService/ListCertificates":  "user",
	"waypoint.hostname.HostnameService/Drain":             "user job",
	"waypoint.hostname.SiteService/SetLoginRules":         "user job",
	"waypoint.hostname.SiteService/SetRules":              "user job",
	"waypoint.hostname.SiteService/SetMaintenance":        "user",

	"waypoint.job.JobService/Submit": "user runner job",
	"waypoint.job.JobService/Get":    "user runner job",
	"waypoint.job.JobService/List":   "user job",
	"waypoint.job.JobService/Watch":  "user",
	"waypoint.job.JobService/Cancel": "user",

	"waypoint.runner.RunnerService/List":     "user",
	"waypoint.runner.RunnerService/Session":  "user runner",
	"waypoint.runner.RunnerService/GetSwarm": "runner job",
	"waypoint.runner.RunnerService/SetSwarm": "job",

	"waypoint.machine.MachineService/GetSettings": "user",
	"waypoint.machine.MachineService/SetSettings": "user",
	"waypoint.machine.MachineService/Register":    "user",
	"waypoint.machine.MachineService/Remove":      "user",
	"waypoint.machine.MachineService/Label":       "user",
	"waypoint.machine.MachineService/List":        "user",
	"waypoint.machine.MachineService/Check":       "user",
	"waypoint.machine.MachineService/Drain":       "user machine",
	"waypoint.machine.MachineService/Trial":       "user",
	"waypoint.machine.MachineService/Patch":       "user",
	"waypoint.machine.MachineService/Reboot":      "user",
	"waypoint.machine.MachineService/Resume":      "user",
	"waypoint.machine.MachineService/Report":      "machine",
	"waypoint.machine.MachineService/Watch":       "machine",

	"waypoint.update.UpdateService/Advance": "job",

	"waypoint.checkpoint.CheckpointService/Take":          "job",
	"waypoint.checkpoint.CheckpointService/ListRollbacks": "user job",

	"waypoint.copies.CopiesService/Get":             "user job",
	"waypoint.copies.CopiesService/List":            "user job",
	"waypoint.copies.CopiesService/PlanSpread":      "user",
	"waypoint.copies.CopiesService/Move":            "user job",
	"waypoint.copies.CopiesService/Restore":         "user job",
	"waypoint.copies.CopiesService/DeleteSnapshots": "user",
	"waypoint.copies.CopiesService/Remove":          "user",
	"waypoint.copies.CopiesService/Provide":         "job",
	"waypoint.copies.CopiesService/TakeSnapshot":    "job",
	"waypoint.copies.CopiesService/Placed":          "job",
	"waypoint.copies.CopiesService/GetHeld":         "machine",
	"waypoint.copies.CopiesService/Report":          "machine",
	"waypoint.copies.CopiesService/SetConfirmers":   "machine",

	"waypoint.upload.UploadService/Put": "user node",
	"waypoint.upload.UploadService/Get": "user job node",

	"waypoint.image.ImageService/Provide": "user runner",
	"waypoint.image.ImageService/Get":     "runner node",
	"waypoint.image.ImageService/Copy":    "user runner node",
	"waypoint.image.ImageService/InUse":   "runner",

	"waypoint.logs.Logs/Stream":       "user job",
	"waypoint.logs.Logs/Volume":       "user",
	"waypoint.exec.Exec/ListSessions": "user",
	"waypoint.exec.Exec/Start":        "user job",
	"waypoint.exec.Exec/Forward":      "user job",

	"waypoint.usage.UsageService/List":           "user",
	"waypoint.usage.UsageService/History":        "user",
	"waypoint.usage.UsageService/ListTraffic":    "user",
	"waypoint.usage.UsageService/TrafficHistory": "user",
	"waypoint.usage.UsageService/TrafficLocal":   "node",
	"waypoint.usage.UsageService/ListLocal":      "node",
	"waypoint.usage.UsageService/HistoryLocal":   "node",

	"waypoint.entrypoint.Entrypoint/Attach": "entrypoint",
	"waypoint.entrypoint.Entrypoint/Exec":   "entrypoint",

	"waypoint.cluster.Cluster/ListAuthorities":  "user",
	"waypoint.cluster.Cluster/ReplaceAuthority": "user",
	"waypoint.cluster.Cluster/Members":          "user",
	"waypoint.cluster.Cluster/RaftPeers":        "user",
	"waypoint.cluster.Cluster/CreateJoinToken":  "user",
	"waypoint.cluster.Cluster/RemoveNode":       "user",
	"waypoint.cluster.Cluster/Components":       "user",
	"waypoint.cluster.Cluster/Drain":            "user",
	"waypoint.cluster.Cluster/DrainStatus":      "user",
	"waypoint.cluster.Cluster/SaveSnapshot":     "user",
	"waypoint.cluster.Cluster/RestoreSnapshot":  "user",
	"waypoint.cluster.Cluster/TransferLeader":   "user",
	"waypoint.cluster.Cluster/AcceptClock":      "user",
	"waypoint.cluster.Cluster/HoldUpgrade":      "user",
	"waypoint.cluster.Cluster/FinalizeUpgrade":  "user",
	"waypoint.cluster.Cluster/Join":             "anonymous user runner entrypoint node",

	"waypoint.loghistory.LogHistory/Copy": "node",
	"waypoint.loghistory.LogHistory/List": "node",
	"waypoint.loghistory.LogHistory/Read": "node",
	"waypoint.loghistory.LogHistory/Mark": "node",

	"waypoint.node.NodeService/Apply":          "node",
	"waypoint.node.NodeService/ReadIndex":      "node",
	"waypoint.node.NodeService/Health":         "node",
	"waypoint.node.NodeService/Confirm":        "node",
	"waypoint.node.NodeService/ConfirmWrites":  "node",
	"waypoint.node.NodeService/RootKeys":       "node",
	"waypoint.node.NodeService/RemoveNode":     "node",
	"waypoint.node.NodeService/TransferLeader": "node",
	"waypoint.node.NodeService/AcceptClock":    "node",
	"waypoint.node.NodeService/Status":         "node",
	"waypoint.node.NodeService/Connect":        "node",
	"waypoint.node.NodeService/Drain":          "node",
	"waypoint.node.NodeService/RenewLeases":    "node",
	"waypoint.node.NodeService/RenewLock":      "node",
	"waypoint.node.NodeService/ProbeURL":       "node",
	"waypoint.node.NodeService/Logs":           "node",
	"waypoint.node.NodeService/CountLines":     "node",
	"waypoint.node.NodeService/Exec":           "node",
	"waypoint.node.NodeService/JobOutput":      "node",

	"waypoint.node.NodeService/JournalProgress": "node",
	"waypoint.node.NodeService/JournalAction":   "node",

	"waypoint.passkey.PasskeyService/List":               "user",
	"waypoint.passkey.PasskeyService/StartRegistration":  "user",
	"waypoint.passkey.PasskeyService/FinishRegistration": "user",
	"waypoint.passkey.PasskeyService/Remove":             "user",
	"waypoint.passkey.PasskeyService/StartLogin":         "anonymous user runner entrypoint node",
	"waypoint.passkey.PasskeyService/FinishLogin":        "anonymous user runner entrypoint node",
	"waypoint.passkey.PasskeyService/OpenInvitation":     "anonymous user runner entrypoint node",
	"waypoint.passkey.PasskeyService/AcceptInvitation":   "anonymous user runner entrypoint node",

	"waypoint.sso.SSOService/GetSettings": "user",
	"waypoint.sso.SSOService/SetSettings": "user",
	"waypoint.sso.SSOService/GetProvider": "anonymous user runner entrypoint node",
	"waypoint.sso.SSOService/StartLogin":  "anonymous user runner entrypoint node",
	"waypoint.sso.SSOService/FinishLogin": "anonymous user runner entrypoint node",
	"waypoint.sso.SSOService/RedeemCode":  "anonymous user runner entrypoint node",

	"grpc.health.v1.Health/Check":                                   "anonymous user runner entrypoint node",
	"grpc.health.v1.Health/Watch":                                   "anonymous user runner entrypoint node",
	"grpc.health.v1.Health/List":                                    "anonymous user runner entrypoint node",
	"grpc.reflection.v1.ServerReflection/ServerReflectionInfo":      "user",
	"grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": "user",
}

// TestMethodAccess calls every method that the server offers
// with every kind of credentials.
func TestMethodAccess(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 1)
	callers := g.everyCaller()
	seen := 0
	for _, m := range offeredMethods(t, g) {
		name := string(m.Parent().FullName()) + "/" + string(m.Name())
		may, listed := admitted[name]
		if !listed {
			t.Errorf("%s is not in the table of access", name)
			continue
		}
		seen++
		for _, c := range callers {
			want := strings.Contains(" "+may+" ", " "+c.kind+" ") || strings.Contains(may, "anonymous")
			if got, err := c.getsIn(g, m); got != want {
				t.Errorf("%s by %s: admitted %v, want %v (%v)", name, c.name, got, want, err)
			}
		}
	}
	if seen != len(admitted) {
		t.Errorf("%d methods are offered, the table has %d", seen, len(admitted))
	}
}

// offeredMethods returns the methods of every service that the server has
// registered, found by their descriptors.
func offeredMethods(t *testing.T, g *group) []protoreflect.MethodDescriptor {
	t.Helper()
	var methods []protoreflect.MethodDescriptor
	for service := range g.Nodes[0].ServiceInfo() {
		d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service))
		must.NoError(t, err)
		list := d.(protoreflect.ServiceDescriptor).Methods()
		for i := range list.Len() {
			methods = append(methods, list.Get(i))
		}
	}
	// After a replacement of the certificate authority, the node's certificate here is an old one.
	last := func(m protoreflect.MethodDescriptor) bool { return m.Name() == "ReplaceAuthority" }
	replace := slices.DeleteFunc(slices.Clone(methods), func(m protoreflect.MethodDescriptor) bool { return !last(m) })
	return append(slices.DeleteFunc(methods, last), replace...)
}

// caller is one kind of credentials.
type caller struct {
	name string // for people
	kind string // as in the table; "nobody" is refused wherever credentials are needed
	conn grpc.ClientConnInterface
	text string
}

// everyCaller makes one caller of each kind, valid and not.
func (g *group) everyCaller() []caller {
	g.t.Helper()
	user := g.Token
	runner, _ := g.newToken(authpb.TokenKind_TOKEN_KIND_RUNNER)
	revoked, id := g.newToken(authpb.TokenKind_TOKEN_KIND_USER)
	if _, err := authpb.NewAuthClient(g.dial(0, user).Conn()).RevokeToken(g.context(time.Minute),
		&authpb.RevokeTokenRequest{Id: id}); err != nil {
		g.t.Fatal(err)
	}
	foreign := startGroup(g.t, 1).Token
	nodeTLS, _, err := cluster.LocalCredentials(g.Nodes[0].DataDir)
	must.NoError(g.t, err)
	// Verifying the server's certificate is tested with the client.
	plain := &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}, MinVersion: tls.VersionTLS13}
	conn, nodeConn := g.rawConn(plain), g.rawConn(nodeTLS)
	return []caller{
		{"nobody", "anonymous", conn, ""},
		{"a runner", "runner", conn, runner},
		{"an entrypoint", "entrypoint", conn, g.entrypointToken("held")},
		{"a machine service", "machine", conn, g.machineToken("a", "192.0.2.1")},
		{"a node", "node", nodeConn, ""},
		{"a revoked user", "nobody", conn, revoked},
		{"a user of another cluster", "nobody", conn, foreign},
		{"a malformed token", "nobody", conn, "wp1_nonsense"},
		{"a user with a changed signature", "nobody", conn, user[:len(user)-4] + "AAAA"},
		// The user comes last, because its call of ReplaceAuthority closes the connection of the node.
		{"a user", "user", conn, user},
	}
}

func (g *group) rawConn(cfg *tls.Config) *grpc.ClientConn {
	g.t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+g.Nodes[0].Info().Addr, grpc.WithTransportCredentials(credentials.NewTLS(cfg)))
	must.NoError(g.t, err)
	g.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// entrypointToken records a deployment and returns its entrypoints' token.
func (g *group) entrypointToken(project string) string {
	g.t.Helper()
	made, err := harness.RecordDeployment(g.context(time.Minute), g.dial(0, g.Token).Conn(),
		&apppb.Ref{Project: project, App: "web", Workspace: "default"})
	g.check(err)
	return made.GetEntrypointToken()
}

// getsIn calls the method with an empty message, and reports whether the service
// received it, whatever it answered.
func (c caller) getsIn(g *group, m protoreflect.MethodDescriptor) (bool, error) {
	ctx, cancel := context.WithTimeout(g.t.Context(), 3*time.Second)
	defer cancel()
	ctx = metadata.AppendToOutgoingContext(ctx, protocol.HeaderRanges, protocol.EncodeRanges(protocol.Current()))
	if c.text != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, protocol.HeaderAuthorization, "Bearer "+c.text)
	}
	stream, err := c.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true},
		fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name()))
	if err == nil {
		if err = stream.SendMsg(dynamicpb.NewMessage(m.Input())); err == nil || errors.Is(err, io.EOF) {
			_ = stream.CloseSend()
			err = stream.RecvMsg(dynamicpb.NewMessage(m.Output()))
		}
	}
	switch errs.KindOf(errs.FromStatus(err)) {
	case errs.Unauthenticated, errs.PermissionDenied:
		// Joining refuses an empty secret in the same words as a missing token.
		return m.Parent().Name() == "Cluster" && m.Name() == "Join", err
	}
	return true, err
}

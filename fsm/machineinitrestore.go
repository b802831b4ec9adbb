package fsm

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/api/notifypb"
	"waypoint/api/projectpb"
	"waypoint/fsm/state"
)

// Rebuild turns the archived state of a lost cluster into the first state of a cluster on other machines. It is no
// command of the log: a server that had the old state for a moment would call the old machines, which may still run.
type Rebuild struct {
	// Store and SealedSecrets say how the bucket is reached now, and Folder is the new cluster's.
	Store         *backuppb.Store
	SealedSecrets []byte
	Folder        string
	Restore       *bucketpb.Restore
	// Recipients are the public keys of the identities in the secrets, first that of the present one.
	Recipients []string
	// ReadAt, if set, is the time as of which the bucket was read. The new cluster goes on reading the old folders so.
	ReadAt *timestamppb.Timestamp
	// Identity, if set, replaces the cluster's ID, its certificate authority, and the secrets that it has.
	Identity *commandpb.Bootstrap
}

// Apply changes a store that no server uses. The state must have a bucket.
func (r Rebuild) Apply(store *state.Store) {
	entry := store.Begin()
	// The time of a state never goes back, so it must not come from the caller, whose clock may be ahead.
	index, now := store.Meta().Index+1, store.Meta().Time
	o := &op{WriteTx: entry.Command(), position: position{index: index, time: now}, now: timestamppb.New(now)}

	marks := make([]*projectpb.Restore, len(r.Restore.GetSites()))
	for i, site := range r.Restore.GetSites() {
		marks[i] = awaitedRestore(o, site)
	}
	forgetDisposables(o)
	forgetAllMachines(o)
	forgetAllData(o, r.Restore.GetTrial())
	forgetAllDeployments(o)
	forgetAllMessages(o, r.Restore.GetTrial())
	for i, site := range r.Restore.GetSites() {
		if marks[i] != nil {
			putRestore(o, site.GetProject(), marks[i])
		}
	}
	r.beginFolder(o)
	if r.Identity != nil {
		replaceIdentity(o, r.Identity)
	}
	o.Commit()
	entry.Commit(index, now)
}

// awaitedRestore returns the record that keeps everything from starting in a site until it is restored. It returns nil
// for a site without data and without a backup, which needs only a deployment.
func awaitedRestore(o *op, site *bucketpb.Site) *projectpb.Restore {
	project, workspace := site.GetProject(), site.GetWorkspace()
	earlier := o.WorkspaceRestore(project, workspace)
	has := o.WorkspaceContents(project, workspace)
	union := func(a, b []string) []string { return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b)))) }
	r := &projectpb.Restore{
		Workspace:     workspace,
		Phase:         projectpb.Restore_PHASE_INCOMPLETE,
		LostVolumes:   union(earlier.GetLostVolumes(), has.GetVolumes()),
		LostDatabases: union(earlier.GetLostDatabases(), has.GetDatabases()),
	}
	if r.Lost() == "" && site.GetCheckpointId() == "" && !o.Unrestored(project, workspace) {
		return nil
	}
	return r
}

func (r Rebuild) beginFolder(o *op) {
	row := proto.CloneOf(o.Bucket())
	row.Store, row.SealedSecrets = r.Store, r.SealedSecrets
	row.EarlierFolders = slices.Insert(row.EarlierFolders, 0, row.GetFolder())
	row.Folder = r.Folder
	row.Restore = proto.CloneOf(r.Restore)
	if len(r.Recipients) > 0 {
		row.Recipient, row.EarlierRecipients = r.Recipients[0], r.Recipients[1:]
	}
	row.ReadAt = ReadTimes(o.Bucket(), r.ReadAt)
	row.Abandoned, row.Audit, row.Successor, row.ClearedFolder = nil, nil, nil, ""
	row.JournalTroubles = nil
	row.Manifests = &backuppb.Status{Since: r.Restore.GetStartedAt(), BackedUpAt: r.Restore.GetStateAt()}
	row.ManifestCheckpoints = nil
	for _, site := range r.Restore.GetSites() {
		if site.GetCheckpointId() != "" {
			row.ManifestCheckpoints = append(row.ManifestCheckpoints, site.GetCheckpointId())
		}
	}
	state.Put(o.WriteTx, row)
}

// ReadTimes returns the times as of which a restore reads the folders of a lost cluster. The time may be nil.
func ReadTimes(lost *bucketpb.Settings, at *timestamppb.Timestamp) map[string]*timestamppb.Timestamp {
	times := map[string]*timestamppb.Timestamp{}
	for _, folder := range append([]string{lost.GetFolder()}, lost.GetEarlierFolders()...) {
		if folderAt := cmp.Or(lost.GetReadAt()[folder], at); folderAt != nil {
			times[folder] = folderAt
		}
	}
	return times
}

func replaceIdentity(o *op, identity *commandpb.Bootstrap) {
	o.SetCluster(identity.GetClusterId(), o.Meta().Epoch, o.Meta().NodeVersion)
	authority := proto.CloneOf(identity.GetAuthority())
	authority.Since = o.now
	state.Put(o.WriteTx, &commandpb.Authority{Current: authority})
	for _, secret := range identity.GetSecrets() {
		state.Put(o.WriteTx, secret)
	}
}

// forgetDisposables deletes the forks and previews with their configuration and their names.
func forgetDisposables(o *op) {
	var workspaces []*apppb.Ref
	for _, fork := range o.Forks("") {
		workspaces = append(workspaces, &apppb.Ref{Project: fork.GetProject(), Workspace: fork.GetWorkspace()})
	}
	for _, preview := range o.Previews("") {
		workspaces = append(workspaces, &apppb.Ref{Project: preview.GetProject(), Workspace: preview.GetWorkspace()})
	}
	for _, ref := range workspaces {
		project, workspace := ref.GetProject(), ref.GetWorkspace()
		if o.WorkspaceContents(project, workspace).GetFollowsBranch() {
			unfollow(o, project, workspace)
		}
		secrets, _ := o.GeneratedSecrets(project, workspace)
		drop(o, secrets)
		dropOrderedCertificates(o, ref)
		dropRecords(o, ref)
	}
	drop(o, o.Forks(""))
	drop(o, o.Previews(""))
}

// forgetAllMachines deletes the servers, the runners with their jobs, the swarm, and all tokens but those of users.
func forgetAllMachines(o *op) {
	drop(o, o.Nodes())
	drop(o, o.Machines())
	drop(o, o.Runners())
	drop(o, o.Updates())
	for _, job := range o.Jobs(state.JobFilter{}) {
		deleteJob(o, job)
	}
	drop(o, slices.DeleteFunc(o.Tokens(), func(t *authpb.Token) bool {
		return t.GetKind() == authpb.TokenKind_TOKEN_KIND_USER
	}))
	if swarm := o.SecretRow(state.SwarmSecret); swarm != nil {
		state.Delete(o.WriteTx, swarm)
	}
	// A new machine with an old name takes over the labels.
	old := o.MachineSettings()
	state.Put(o.WriteTx, &machinepb.Settings{
		Labels:           old.GetLabels(),
		PortRanges:       old.GetPortRanges(),
		PatchWindow:      old.GetPatchWindow(),
		PatchingDeclined: old.GetPatchingDeclined(),
	})
}

// forgetAllData deletes the databases and volumes. The settings of backup blocks stay, with their keys.
func forgetAllData(o *op, isTrial bool) {
	for _, db := range o.Databases(nil) {
		dropLock(o, db.GetId())
		state.Delete(o.WriteTx, db)
	}
	drop(o, o.AllCopies())
	for _, old := range o.Projects() {
		row := proto.CloneOf(old)
		row.Volumes, row.Restores, row.PullRequests = nil, nil, nil
		for _, backups := range row.GetBackups() {
			backups.Keepers = nil
			backups.Off = backups.GetOff() || isTrial
		}
		state.Put(o.WriteTx, row)
	}
	for _, old := range o.Predecessors() {
		row := proto.CloneOf(old)
		row.Volumes = nil
		state.Put(o.WriteTx, row)
	}
	for _, c := range o.Checkpoints("", "") {
		if c.GetSavedAt() == nil {
			deleteCheckpoint(o, c)
		}
	}
}

// forgetAllDeployments deletes all that has run. The counters stay, so that no version gets the number of an old one.
func forgetAllDeployments(o *op) {
	for _, project := range o.Projects() {
		ref := &apppb.Ref{Project: project.GetName()}
		drop(o, o.Schedules(ref))
		drop(o, o.AppRuns(ref))
		drop(o, o.ExecSessions(ref, "", false, 0))
		drop(o, o.Instances(ref, "", true))
		drop(o, o.Releases(ref, 0))
		for _, d := range o.Deployments(ref, true, 0) {
			drop(o, o.ConfigVariables(state.DeploymentScope(d.GetApp(), d.GetId()), true))
			state.Delete(o.WriteTx, d)
		}
		// The images of most artifacts were on the machines.
		drop(o, o.Artifacts(ref, 0))
		drop(o, o.Builds(ref, 0))
	}
	drop(o, slices.Concat(o.PortClaims(deploymentpb.TCP), o.PortClaims(deploymentpb.UDP)))
	for _, recipe := range o.Recipes() {
		releaseRecipe(o, recipe.GetId())
	}
}

// forgetAllMessages deletes what the lost cluster had yet to tell the outside. A trial keeps no recipients either.
func forgetAllMessages(o *op, isTrial bool) {
	drop(o, o.Alerts())
	drop(o, o.HostOutboxes())
	drop(o, o.Challenges())
	if isTrial {
		drop(o, o.NotifyTargets())
	}
	for _, old := range o.NotifyTargets() {
		row := proto.CloneOf(old)
		row.Outbox = &notifypb.Outbox{}
		state.Put(o.WriteTx, row)
	}
}

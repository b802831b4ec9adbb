package inventory

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
	"waypoint/database/engines"
	"waypoint/database/inapp"
	"waypoint/database/members"
	"waypoint/fsm/state"
	"waypoint/internal/mobility"
	"waypoint/protocol"
)

// Gather describes the cluster. It has only the apps, databases and volumes that tx shows. The servers are the
// members as one node sees them. The caller fills in SwarmManagers and Memory.
func Gather(tx *state.Tx, servers []*clusterpb.Member, now time.Time) *Cluster {
	g := gatherMachines(tx, servers, now)
	for _, project := range tx.Projects() {
		for _, counters := range tx.ProjectCounters(project.GetName()) {
			g.addApp(project, counters.GetApp())
		}
		g.addVolumes(project)
	}
	for _, db := range tx.Databases(nil) {
		if !db.IsStopped() {
			g.addDatabase(db)
		}
	}
	g.cluster.OneMachine = tx.HasOneMachine()
	g.cluster.Unheard = len(tx.Machines()) > 0 && !tx.NotifiesAnybody()
	g.cluster.Unpatched = tx.LacksPatchWindow()
	if bucket := tx.Bucket(); bucket.Writable() {
		g.cluster.State = Backup{Bucket: bucket.Location(), Problem: cmp.Or(tx.BucketObstacle(), tx.ManifestProblem(now))}
	}
	settings := tx.URLSettings()
	if !settings.GetOff() && settings.GetDomain() != "localhost" && len(tx.Hostnames(nil)) > 0 {
		g.cluster.Domain = settings.GetDomain()
	}
	return g.cluster
}

// GatherMachines is a faster Gather that leaves out the apps, databases and volumes.
func GatherMachines(tx *state.Tx, servers []*clusterpb.Member, now time.Time) *Cluster {
	return gatherMachines(tx, servers, now).cluster
}

func gatherMachines(tx *state.Tx, servers []*clusterpb.Member, now time.Time) *gatherer {
	g := &gatherer{
		tx:        tx,
		cluster:   &Cluster{Now: now, Disposable: disposable(tx)},
		moving:    map[string][]*copiespb.Volume{},
		obstacles: map[string]string{},
	}
	for _, row := range tx.Machines() {
		m := g.add(row.GetName())
		m.Row = row
		if m.Impaired() {
			m.DrainObstacle = tx.AutomaticDrainObstacle(row)
		}
		if at, obstacle := tx.RebuildAt(row); !at.IsZero() && lacksCopiesOn(tx, row.GetName()) {
			m.RebuildAt, m.RebuildObstacle = at, obstacle
		}
	}
	for _, member := range servers {
		g.addServer(member, servers)
	}
	for _, runner := range tx.Runners() {
		g.addRunner(runner)
	}
	slices.SortFunc(g.cluster.Machines, func(a, b *Machine) int { return cmp.Compare(a.Name, b.Name) })
	g.cluster.UsesCopies = tx.MachineSettings().GetVolumeCopies() > 1 || len(tx.AllCopies()) > 0
	return g
}

// lacksCopiesOn reports whether a volume or a database still counts on its copy on a machine that has failed.
func lacksCopiesOn(tx *state.Tx, name string) bool {
	isMissed := func(v *copiespb.Volume) bool {
		isKept := !v.GetRemoved() && !v.Holder(name).GetLeaving() && !v.IsSurplus(name)
		return isKept && v.GetWriter() != name
	}
	hasMember := func(db *databasepb.Database) bool {
		all := db.GetSpec().GetPlacement().GetMembers()
		return len(all) > 1 && !db.IsStopped() && slices.ContainsFunc(all, func(m *databasepb.Member) bool { return m.GetHost() == name })
	}
	return slices.ContainsFunc(tx.CopiesHeldBy(name), isMissed) || slices.ContainsFunc(tx.Databases(nil), hasMember)
}

func disposable(tx *state.Tx) map[string]bool {
	found := map[string]bool{}
	for _, fork := range tx.Forks("") {
		found[fork.GetProject()+"/"+fork.GetWorkspace()] = true
	}
	for _, preview := range tx.Previews("") {
		found[preview.GetProject()+"/"+preview.GetWorkspace()] = true
	}
	return found
}

type gatherer struct {
	tx      *state.Tx
	cluster *Cluster
	// These two cache queries that are too slow to repeat for each app.
	moving    map[string][]*copiespb.Volume // by writer
	obstacles map[string]string             // by volume ID
}

func (g *gatherer) add(name string) *Machine {
	m := &Machine{Name: name, Labels: machinepb.LabelsOf(g.tx.MachineSettings().GetLabels(), name)}
	g.cluster.Machines = append(g.cluster.Machines, m)
	return m
}

// machineOfServer returns the machine that is registered with a server, or else the machine with the server's name.
func (g *gatherer) machineOfServer(name string) *Machine {
	for _, m := range g.cluster.Machines {
		if m.Row.GetServer() == name {
			return m
		}
	}
	m := g.cluster.MachineOf(name)
	if m == nil || m.Server != nil || m.Row.GetServer() != "" {
		return g.add(name)
	}
	return m
}

func (g *gatherer) addServer(member *clusterpb.Member, all []*clusterpb.Member) {
	node := member.GetNode()
	g.machineOfServer(node.GetName()).Server = &Server{
		ID:          node.GetId(),
		Name:        node.GetName(),
		Release:     node.GetBuild().GetRelease(),
		Addr:        node.GetAddr(),
		PublicAddrs: node.GetPublicAddrs(),
		JoinedAt:    timeOf(node.GetJoinedAt()),
		Responds:    member.Responds(),
		Health:      member.GetHealth(),
		Voter:       member.Votes(),
		StandsBy:    member.StandsBy(all) && g.tx.AvoidsTwoVoters(),
		PassesVote:  clusterpb.QuorumOf(all).Voters < 3 && g.tx.AvoidsTwoVoters(),
		Leader:      member.GetLeader(),
		Drained:     node.GetDrainedAt() != nil,
		ServesURLs:  node.GetUrlAddr() != "",
		ServesDNS:   node.GetDnsAddr() != "",
		UpdatesDNS:  node.GetDnsProvider() != nil,
	}
}

// addRunner must get the runners oldest first, because the newest one describes its machine.
func (g *gatherer) addRunner(row *runnerpb.Runner) {
	if row.GetLocal() {
		return
	}
	runner := &Runner{
		Host:      row.GetHost(),
		Release:   row.GetBuild().GetRelease(),
		Connected: row.GetState() == runnerpb.State_STATE_ATTACHED,
		ChangedAt: timeOf(row.GetChangedAt()),
		SwarmRole: row.GetSwarmRole(),
		Services:  row.GetServices(),
	}
	inSwarm := runner.SwarmRole != runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED
	m := g.cluster.MachineOf(row.GetHost())
	if m == nil {
		// The row of a runner outlives a temporary machine that only built, and a machine that was removed.
		token := g.tx.Token(row.GetTokenId())
		mayReturn := inSwarm && token != nil && token.GetRevokedAt() == nil
		if !runner.Connected && !mayReturn {
			return
		}
		m = g.add(row.GetHost())
	}
	if m.RunnerConnected() && !(runner.Connected && inSwarm) {
		return
	}
	m.Runner = runner
}

func (g *gatherer) addApp(project *projectpb.Project, ref *apppb.Ref) {
	d := g.tx.DefaultDeployment(ref)
	platform, onMachines := platformOf(d)
	if !onMachines || d.GetDatabase() {
		return
	}
	app := App{Ref: ref, Platform: platform, Home: g.cluster.NameOf(d.GetHost()), Untracked: !d.GetEntrypoint()}
	app.Deployment = d.GetId()
	app.TiedBy = d.GetStorage().GetTiedBy()
	app.IsRedis = inapp.EngineNamed(d.GetStorage().GetDatabase()) == inapp.Redis
	app.Placement = d.GetDemands().GetPlacement()
	if d.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED {
		app.Replicas = int(d.GetInstances())
	}
	for _, i := range g.tx.Instances(ref, "", true) {
		serving := i.GetDeploymentId() == d.GetId()
		g.addInstance(&app, i, serving)
		if serving && i.GetBuild() != nil && protocol.CompareReleases(i.GetBuild().GetRelease(), "0.4") < 0 {
			app.ServersFixedAt = timeOf(d.GetCreatedAt())
		}
	}
	if platform == mobility.OnCopies {
		g.addCopiesTo(&app, d.GetStorage().GetMountedCopies())
	}
	if volumes := d.GetStorage().GetVolumes(); app.Home == "" && len(volumes) > 0 {
		// The project's record comes first, because a restore can move a volume.
		volume := cmp.Or(project.Volume(ref.GetWorkspace(), volumes[0].GetName()), volumes[0])
		app.Home = g.cluster.NameOf(volume.Agent())
	}
	g.cluster.Apps = append(g.cluster.Apps, app)
}

// addInstance adds an instance to its app. Serving is true if it belongs to the serving deployment.
func (g *gatherer) addInstance(app *App, i *deploymentpb.Instance, serving bool) {
	connected := i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
	if !connected && !serving {
		return
	}
	machine := g.cluster.NameOf(cmp.Or(g.tx.Deployment(i.GetDeploymentId()).GetHost(), i.GetMachine()))
	if !connected {
		crashed := i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED && !i.GetAskedToEnd()
		app.Former = append(app.Former, FormerInstance{Machine: machine, Until: timeOf(i.GetChangedAt()), Crashed: crashed})
		return
	}
	if machine == "" {
		app.Untracked = app.Untracked || serving
		return
	}
	if serving && app.Platform == mobility.Pinned {
		app.Home = machine
	}
	phase := i.GetPhase()
	isCrashing := phase == deploymentpb.Phase_PHASE_RESTARTING || (phase == deploymentpb.Phase_PHASE_STARTING && i.HasCrashedInside())
	app.Instances = append(app.Instances, Instance{
		ID:      i.GetId(),
		Machine: machine,
		Serves:  serving && phase.Available(),
		Fails:   serving && (phase == deploymentpb.Phase_PHASE_UNREADY || isCrashing),
	})
}

// drainMoves reports whether a drain of a volume's writer would move the volume.
func (g *gatherer) drainMoves(v *copiespb.Volume) bool {
	moving, known := g.moving[v.GetWriter()]
	if !known {
		moving, _ = g.tx.WritersToMove(v.GetWriter())
		g.moving[v.GetWriter()] = moving
	}
	return slices.ContainsFunc(moving, func(other *copiespb.Volume) bool { return other.GetId() == v.GetId() })
}

// obstacle says why no copy would take over from a volume's writer, or returns "".
func (g *gatherer) obstacle(v *copiespb.Volume) string {
	text, known := g.obstacles[v.GetId()]
	if !known {
		text = g.tx.TakeoverObstacle(v)
		g.obstacles[v.GetId()] = text
	}
	return text
}

// addCopiesTo says where an app runs that mounts the volumes with these IDs, and whether it could leave.
func (g *gatherer) addCopiesTo(app *App, ids []string) {
	app.Standbys = slices.Clone(g.tx.Copies(ids[0]).GetConfirmers())
	for _, id := range ids {
		v := g.tx.Copies(id)
		if v == nil {
			continue
		}
		app.Home = v.GetWriter()
		app.Obstacle = cmp.Or(app.Obstacle, g.obstacle(v))
		lacksCopy := func(machine string) bool { return !slices.Contains(v.GetConfirmers(), machine) }
		app.Standbys = slices.DeleteFunc(app.Standbys, lacksCopy)
		if !g.drainMoves(v) {
			app.Stuck = true
			app.Obstacle = cmp.Or(app.Obstacle, "no machine that can take work has a current copy")
		}
	}
}

// platformOf returns what runs a deployment, and false if the cluster's machines do not run it.
func platformOf(d *deploymentpb.Deployment) (mobility.Platform, bool) {
	if d.GetPlugin() != "local" && d.GetPlugin() != "docker" {
		return 0, false
	}
	// Only the plugin's own data says that a service is pinned for the sake of a directory that it merely reads.
	var data struct {
		Node string `json:"node"`
	}
	_ = json.Unmarshal(d.GetData(), &data) // Without that data, the storage decides alone.
	storage := d.GetStorage()
	return mobility.Of(mobility.Facts{
		Processes:    d.GetPlugin() == "local",
		Standalone:   d.GetHost() != "",
		Copies:       len(storage.GetMountedCopies()) > 0,
		Tied:         storage.GetTiedBy() != "",
		MachinePaths: data.Node != "" || len(storage.GetShared())+len(storage.GetVolumes()) > 0,
	}), true
}

func (g *gatherer) addVolumes(project *projectpb.Project) {
	for _, v := range project.GetVolumes() {
		if v.Missing() {
			continue
		}
		backups := project.BackupsOf(v.GetWorkspace(), v.GetName())
		backup := Backup{
			At:      timeOf(backups.GetStatus().GetBackedUpAt()),
			Problem: g.tx.BackupProblem(v, backups, g.cluster.Now),
			LeftOut: project.LeavesOut(v.GetWorkspace(), v.GetName()) || g.tx.IsDisposable(project.GetName(), v.GetWorkspace()),
		}
		if inBucket := g.tx.DefaultBackups(project, v); inBucket.On() && !backups.GoesToBucket() {
			backups = inBucket
			backup.At = timeOf(backups.GetStatus().GetBackedUpAt())
		}
		if backups.URL() != "" {
			backup.Bucket = backups.Location()
		} else {
			for _, host := range backups.NewestKeepers() {
				backup.Keepers = append(backup.Keepers, g.cluster.NameOf(host))
			}
		}
		volume := Volume{
			Ref:     &apppb.Ref{Project: project.GetName(), App: v.GetName(), Workspace: v.GetWorkspace()},
			Machine: g.cluster.NameOf(v.Agent()),
			Backup:  backup,
		}
		if v.GetHasCopies() {
			volume.Copies = g.tx.Copies(v.GetId())
		}
		if volume.Copies != nil {
			volume.Obstacle = g.obstacle(volume.Copies)
		}
		if slices.ContainsFunc(volume.Copies.GetHolders(), g.isDown) {
			volume.Troubles = g.tx.CopiesTroubles(volume.Copies, g.cluster.Now)
			volume.Warning = VolumeWarning(g.tx, project, v, g.cluster.Now)
		}
		g.cluster.Volumes = append(g.cluster.Volumes, volume)
	}
}

func (g *gatherer) isDown(holder *copiespb.Holder) bool {
	m := g.cluster.MachineOf(holder.GetMachine())
	return m != nil && !m.Up()
}

// VolumeWarning returns what the status of an app says about one of its volumes, or "" if nothing is wrong.
func VolumeWarning(tx *state.Tx, project *projectpb.Project, v *deploymentpb.Volume, now time.Time) string {
	problem := tx.VolumeProblem(project, v, now)
	if problem == "" {
		return ""
	}
	return "volume " + v.GetName() + ": " + problem
}

func (g *gatherer) addDatabase(row *databasepb.Database) {
	if row.GetState() == databasepb.State_STATE_DESTROYING {
		return
	}
	status := members.Status(g.tx, row, g.cluster.Now)
	traits := engines.TraitsOf(row)
	db := Database{
		ID:           row.GetId(),
		Ref:          row.GetApp(),
		NeedsReplica: status.GetSynchronous() || traits.Asynchronous,
		Asynchronous: traits.Asynchronous,
		Backup: Backup{
			At:      timeOf(row.GetBackups().GetStatus().GetBackedUpAt()),
			Bucket:  row.GetSpec().Location(),
			Problem: status.GetBackupAlarm(),
			LeftOut: row.GetSpec().GetLeftOut() || row.GetSpec().GetDisposable(),
		},
	}
	for _, m := range status.GetMembers() {
		db.Members = append(db.Members, Member{
			Machine:   g.cluster.NameOf(cmp.Or(row.GetSpec().GetPlacement().GetRunnerHost(), m.GetMember().GetHost())),
			Role:      m.GetRole().Text(),
			Connected: m.GetInstanceId() != "",
			Primary:   m.GetRole() == databasepb.Role_ROLE_PRIMARY,
			Standby:   m.GetRole() == traits.Standby(),
		})
	}
	if former, at := members.FormerPrimary(g.tx, status); former >= 0 {
		db.Members[former].ReplacedAt = at
	}
	g.cluster.Databases = append(g.cluster.Databases, db)
}

// timeOf returns the zero time for an unset timestamp, for which AsTime would return the year 1970.
func timeOf(t *timestamppb.Timestamp) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.AsTime()
}

// ByHandOnOneMachine reports whether no machine is registered, all servers have the same IP address or a loopback
// address, and at most one Docker engine is in the swarm.
func ByHandOnOneMachine(tx *state.Tx) bool {
	if len(tx.Machines()) > 0 {
		return false
	}
	hosts := map[string]bool{}
	for _, node := range tx.Nodes() {
		hosts[hostOf(node)] = true
	}
	engines := map[string]bool{}
	for _, runner := range tx.Runners() {
		if runner.GetSwarmRole() != runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED {
			engines[runner.GetHost()] = true
		}
	}
	return len(hosts) <= 1 && len(engines) <= 1
}

// hostOf returns a text that is the same for servers on the same machine, as far as their addresses show that.
func hostOf(node *clusterpb.Node) string {
	addr, err := netip.ParseAddrPort(node.GetAddr())
	switch {
	case err != nil:
		return node.GetAddr()
	case addr.Addr().IsLoopback():
		return "localhost"
	}
	return addr.Addr().String()
}

package databases

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/runner/databases/containers"
	"waypoint/runner/plugin"
)

// converge makes the recorded database what its spec says. The summary of the status names the parameters that are not
// in effect.
func (t *target) converge(ctx context.Context) (*databasepb.Status, error) {
	if err := t.forward(ctx); err != nil {
		return nil, err
	}
	if err := t.startProxy(ctx); err != nil {
		return nil, err
	}
	status, err := t.convergeMembers(ctx)
	if err != nil {
		return nil, err
	}
	if t.pool.Swarm != "" {
		if err := t.containers().AwaitProxies(ctx); err != nil {
			return nil, err
		}
	}
	if status, err = t.lowerLimits(ctx, status); err != nil {
		return nil, err
	}
	if err := t.createExtensions(ctx, status); err != nil {
		return nil, err
	}
	if names := t.verifyParameters(ctx, status); len(names) > 0 {
		status.Summary += "; not in effect: " + strings.Join(names, ", ")
	}
	return status, nil
}

// convergeMembers starts the members that do not run, and restarts those that differ from the spec.
func (t *target) convergeMembers(ctx context.Context) (*databasepb.Status, error) {
	if t.db.GetState() == databasepb.State_STATE_CREATING {
		if err := t.bootstrap(ctx); err != nil {
			return nil, err
		}
	}
	missing, outdated, err := t.differences(ctx)
	if err != nil {
		return nil, err
	}
	status, err := t.Find(ctx, t.db.Name())
	if err != nil {
		return nil, err
	}
	// The only member that has data restarts first, because the new members may need it on another network.
	othersAreNew := len(missing)+1 == len(status.GetMembers())
	if len(outdated) == 1 && othersAreNew {
		if err := t.restart(ctx, status, outdated); err != nil {
			return nil, err
		}
		outdated = nil
	}
	if err := t.start(ctx, missing...); err != nil {
		return nil, err
	}
	if status, err = t.Find(ctx, t.db.Name()); err != nil {
		return nil, err
	}
	if err := t.restart(ctx, status, outdated); err != nil {
		return nil, err
	}
	return t.synchronize(ctx)
}

func (t *target) startProxy(ctx context.Context) error {
	p := t.db.GetSpec().GetPlacement()
	if p.GetSwarm() == "" {
		return nil
	}
	state := database.ProxyState(t.engine, t.memberHosts())
	addr, err := t.containers().StartProxy(ctx, t.db.GetSpec().GetImage(), t.proxyConfig(), state)
	if err != nil || addr == p.GetProxyIp() {
		return err
	}
	p.ProxyIp = addr
	return t.record(ctx, false)
}

func (t *target) proxyConfig() string { return database.ProxyConfig(t.engine, t.db, t.memberHosts()) }

// memberHosts returns the host names of all members that the database can have. So adding a member restarts neither a
// member nor a proxy.
func (t *target) memberHosts() (hosts []string) {
	count := database.MaxMembers
	if t.engine.Traits().Asynchronous {
		count = database.FullMembers // Redis counts these names for its quorum.
	}
	for i := range count {
		hosts = append(hosts, t.containers().Host(t.memberName(i)))
	}
	return hosts
}

// bootstrap starts the first member alone, which creates or restores the data.
func (t *target) bootstrap(ctx context.Context) error {
	if err := t.start(ctx, t.db.GetSpec().GetPlacement().GetMembers()[0]); err != nil {
		return err
	}
	t.db.State = databasepb.State_STATE_READY
	return t.record(ctx, false)
}

// differences returns the members that do not run where they should, and the members that run differently from the
// spec. It leaves out members whose machines are down.
func (t *target) differences(ctx context.Context) (missing, outdated []*databasepb.Member, err error) {
	status, err := t.awaitConfirmed(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, m := range t.db.GetSpec().GetPlacement().GetMembers() {
		if !slices.Contains(t.usableMachines(), containers.Machine{ID: m.GetMachine(), Host: m.GetHost(), Ready: true}) {
			continue
		}
		exists, same, err := t.containers().Has(ctx, t.describe(m))
		observed := status.Member(m.GetName())
		mayServe := hasRole(observed) || observed.GetUnconfirmed()
		switch {
		case err != nil:
			return nil, nil, err
		case same:
		case exists && mayServe:
			outdated = append(outdated, m)
		default:
			missing = append(missing, m)
		}
	}
	return missing, outdated, nil
}

// restart restarts members one at a time, the primary last. If another member is down, writes would have to wait, so
// the restart is left to a later job.
func (t *target) restart(ctx context.Context, status *databasepb.Status, list []*databasepb.Member) error {
	if len(list) == 0 {
		return nil
	}
	running := len(serving(status))
	alone := running == 1 && status.With(databasepb.Role_ROLE_PRIMARY) != nil && !status.GetSynchronous()
	if !alone && running < len(status.GetMembers()) {
		t.printf(`the changes wait for the next "waypoint up" at which all members run: %s`, status.GetSummary())
		t.postponed = true
		return nil
	}
	if err := t.configure(ctx, status, status.GetSynchronous()); err != nil {
		return err
	}
	// The primary has the lowest number among the roles of members that serve.
	slices.SortStableFunc(list, func(a, b *databasepb.Member) int {
		return int(status.Member(b.GetName()).GetRole() - status.Member(a.GetName()).GetRole())
	})
	for _, m := range list {
		if status.GetSynchronous() {
			if _, err := t.awaitHealthy(ctx); err != nil {
				return err
			}
		}
		if err := t.start(ctx, m); err != nil {
			return err
		}
	}
	if !status.GetSynchronous() {
		return nil
	}
	_, err := t.awaitHealthy(ctx)
	return err
}

// synchronize makes writes wait for a replica, as soon as the database has a replica, and for two if the spec says so.
func (t *target) synchronize(ctx context.Context) (*databasepb.Status, error) {
	status, err := t.Find(ctx, t.db.Name())
	if err != nil || t.engine.Traits().Asynchronous || status.With(databasepb.Role_ROLE_PRIMARY) == nil {
		return status, err
	}

	isInSync := func(s *databasepb.Status) bool {
		staying := slices.DeleteFunc(serving(s), (*databasepb.MemberStatus).GetDraining)
		wanted := min(int(t.db.GetSpec().GetPlacement().GetSyncReplicas()), len(staying)-1)
		return s.Count(databasepb.Role_ROLE_SYNC_REPLICA) == max(wanted, 1)
	}
	canChange := status.With(databasepb.Role_ROLE_REPLICA) != nil || status.Count(databasepb.Role_ROLE_SYNC_REPLICA) > 1
	isSettled := len(status.GetMembers()) <= database.FullMembers && status.Count(databasepb.Role_ROLE_SYNC_REPLICA) <= 1
	if !canChange || (status.GetSynchronous() && (isSettled || isInSync(status))) {
		return status, nil
	}

	if err := t.configure(ctx, status, true); err != nil {
		return nil, err
	}
	return t.await(ctx, "its replicas are in sync", nil, isInSync)
}

func (t *target) configure(ctx context.Context, status *databasepb.Status, synchronous bool) error {
	settings := t.engine.Settings(t.db.GetSpec(), synchronous)
	if err := t.exec(ctx, status, strings.NewReader(settings), database.ActionConfigure); err != nil {
		return fmt.Errorf("apply its settings: %w", err)
	}
	return nil
}

// start starts members at the same time, and waits until they serve. It replaces their containers if they have any.
func (t *target) start(ctx context.Context, list ...*databasepb.Member) error {
	if len(list) == 0 {
		return nil
	}
	if err := t.admit(); err != nil {
		return err
	}
	before, err := t.Find(ctx, t.db.Name())
	if err != nil {
		return err
	}
	var names []string
	for _, m := range list {
		t.printf("start %s on %s", m.GetName(), m.GetHost())
		if err := t.containers().Start(ctx, t.describe(m)); err != nil {
			return err
		}
		names = append(names, m.GetName())
	}
	wait := &startWait{before: before, names: names, appsWait: t.db.GetRename().GetPending() || t.db.IsFormer()}
	status, err := t.await(ctx, strings.Join(names, " and ")+" can serve", names, func(s *databasepb.Status) bool {
		return wait.isOver(s, time.Now())
	})
	if err != nil {
		return err
	}
	for _, name := range wait.late(status) {
		t.printf(`Warning: %s does not serve yet, and the apps go on without it: see "waypoint database status"`, name)
	}
	return nil
}

// describe returns how a member is to run.
func (t *target) describe(m *databasepb.Member) *containers.Member {
	spec := t.db.GetSpec()
	entrypoint := &plugin.Entrypoint{
		ServerAddrs: t.recorded.GetServerAddrs(),
		ServerCA:    t.recorded.GetServerCa(),
		Token:       t.secrets.GetEntrypointToken(),
	}
	member := &containers.Member{
		Name:        m.GetName(),
		Machine:     m.GetMachine(),
		Image:       spec.GetImage(),
		Command:     database.Command(database.ActionStart),
		Volumes:     map[string]string{database.DataDir: dataVolume, database.BackupsDir: backupsVolume},
		Memory:      []string{database.ConfigDir, "/dev/shm"},
		Resources:   spec.GetResources(),
		HostNetwork: spec.GetPlacement().GetHostPort() != 0,
		Settings:    fmt.Sprint(spec.GetParameters(), entrypoint.ServerCA),
		Env:         entrypoint.Environment(t.db.GetId()),
	}
	// Empty extensions and revisions are left out, so that the members of an earlier release do not differ by them.
	if extensions := spec.GetExtensions(); len(extensions) > 0 {
		member.Settings += fmt.Sprint(" extensions ", extensions)
	}
	if t.PreviewLimits.IsCustom() {
		member.Settings += fmt.Sprint(" limits ", *t.PreviewLimits)
	}
	if revision := t.recorded.GetMemberRevision(); revision > 0 {
		member.Settings += fmt.Sprint(" revision ", revision)
	}
	if login := spec.GetLogin(); login != nil && t.engine.Traits().PasswordNeedsRestart {
		// The engine keeps a digest of the settings. With the random password in it, the other one cannot be guessed.
		passwords := t.secrets.GetPassword() + t.secrets.GetAdminPassword()
		member.Settings += fmt.Sprint(" login ", login.GetNoPassword(), passwords)
	}
	member.Env["WAYPOINT_ENTRYPOINT_REQUIRE_CONFIG"] = "1"
	member.Env["MEMBER_HOSTS"] = strings.Join(t.memberHosts(), " ")
	volume := spec.GetOrigin().GetVolume()
	if volume != "" && t.db.GetState() == databasepb.State_STATE_CREATING {
		member.ReadOnly = map[string]string{database.OriginDir: volume}
	}
	return member
}

// The volumes of each member.
const (
	dataVolume    = "data"
	backupsVolume = "backups"
)

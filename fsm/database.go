package fsm

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/backuppb"
	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// maxDatabases bounds the databases of a project in all workspaces. Each has a part of the lock, which may
// grow in a full state.
const maxDatabases = 64

func aboutNewDatabase(_ *op, c *commandpb.DatabaseApply) ([]subject, error) {
	return changes(state.ObjectOf(c.GetDatabase())), nil
}

func aboutDatabase[M withID](o *op, c M) ([]subject, error) {
	return existing("database", c.GetId(), o.Database)
}

// databaseApply creates or changes a database. Its state only moves forward.
func databaseApply(o *op, c *commandpb.DatabaseApply) (*commandpb.Result, error) {
	if err := o.checkFence(c.GetFence()); err != nil {
		return nil, err
	}
	given := c.GetDatabase()
	if err := checkReserved(o, given.GetApp().GetProject(), given.GetApp().GetWorkspace()); err != nil {
		return nil, err
	}
	if err := checkDisposable(o, given); err != nil {
		return nil, err
	}
	if err := checkOrigin(o, given); err != nil {
		return nil, err
	}
	old := o.Database(given.GetId())
	if old == nil {
		return databaseCreate(o, c)
	}
	switch {
	case !proto.Equal(old.GetApp(), given.GetApp()):
		return nil, errs.New(errs.AlreadyExists, "database id %q is already in use", given.GetId())
	case old.GetSpec().GetEngine() != given.GetSpec().GetEngine():
		return nil, errs.New(errs.Conflict, "database %s uses %s: give the new one another name",
			old.Name(), old.GetSpec().GetEngine())
	case old.GetState() == databasepb.State_STATE_DESTROYING && given.GetState() != old.GetState():
		return nil, errs.New(errs.Conflict,
			"database %s is being destroyed: finish that with \"waypoint database destroy %[1]s\"", old.Name())
	}
	if err := cmp.Or(checkKnowsRename(old, given), checkStillDispensable(o, old), checkKnowsMembers(o, old)); err != nil {
		return nil, err
	}
	row := proto.CloneOf(old)
	row.Spec = given.GetSpec()
	row.Spec = withDefaultStore(o, row)
	row.State = max(old.GetState(), given.GetState())
	row.Confined = old.GetConfined() || o.hasLimitedToken()
	if row.GetRename().GetPending() {
		row.Rename.Pending = given.GetRename().GetPending()
	}
	if len(given.GetSealed()) > 0 {
		row.Sealed = given.GetSealed()
	}
	endpointChanged := row.GetSpec().GetStore().GetEndpoint() != old.GetSpec().GetStore().GetEndpoint()
	locationChanged := row.GetSpec().Location() != old.GetSpec().Location()
	if locationChanged || endpointChanged && o.active(nodeVersion5) {
		restartBackups(o, row, old)
	}
	if proto.Equal(row, old) {
		return unchanged(row.GetId()), nil
	}
	state.Put(o.WriteTx, row)
	deployment := proto.CloneOf(o.Deployment(row.GetId()))
	deployment.Instances = uint32(len(row.GetSpec().GetPlacement().GetMembers()))
	state.Put(o.WriteTx, deployment)
	return done(row.GetId()), nil
}

// checkKnowsMembers refuses the job of a runner whose proxies would know only the first three members of a database.
func checkKnowsMembers(o *op, db *databasepb.Database) error {
	placement := db.GetSpec().GetPlacement()
	hasLaterMembers := placement.GetSyncReplicas() > 1 || len(placement.GetVacated()) > 0
	runner := o.Runner(o.caller.job.GetRunnerId())
	if !hasLaterMembers || runner == nil || state.HasRelease(runner, "0.8") {
		return nil
	}
	return errs.New(errs.Conflict, "database %s has members that the runner on %s is too old for: "+
		`run "waypoint machine upgrade"`, db.Name(), runner.GetHost())
}

func databaseCreate(o *op, c *commandpb.DatabaseApply) (*commandpb.Result, error) {
	given := c.GetDatabase()
	if err := checkStaysOffline(o, given.GetApp(), true, true); err != nil {
		return nil, err
	}
	if err := checkNewDatabase(o, given); err != nil {
		return nil, err
	}
	if len(given.GetSealed()) == 0 || c.GetLockToken() == nil {
		return nil, errs.New(errs.Invalid, "a new database needs its secrets")
	}
	ref := given.GetApp()
	deployment := &deploymentpb.Deployment{
		Id:         given.GetId(),
		App:        ref,
		Database:   true,
		Plugin:     given.GetSpec().GetEngine(),
		Status:     deploymentpb.Status_STATUS_SUCCEEDED,
		Sequence:   o.nextSequence(ref, deploymentCounter),
		Instances:  uint32(len(given.GetSpec().GetPlacement().GetMembers())),
		Entrypoint: true,
		TokenId:    c.GetEntrypointToken().GetId(),
		Service:    &deploymentpb.Service{Worker: true, NoHostname: true},
		CreatedAt:  o.now,
		EndedAt:    o.now,
	}
	if err := insertEntrypointToken(o, c.GetEntrypointToken(), deployment); err != nil {
		return nil, err
	}
	lockToken := proto.CloneOf(c.GetLockToken())
	lockToken.Kind = authpb.TokenKind_TOKEN_KIND_DATABASE
	lockToken.Subject = given.GetId()
	if err := insertToken(o, lockToken, o.command.GetTokenId()); err != nil {
		return nil, err
	}
	state.Put(o.WriteTx, deployment)
	row := &databasepb.Database{
		Id:          given.GetId(),
		App:         ref,
		Spec:        given.GetSpec(),
		State:       databasepb.State_STATE_CREATING,
		Sealed:      given.GetSealed(),
		LockTokenId: lockToken.GetId(),
		Confined:    o.hasLimitedToken() || restoresConfined(o, given),
		Backups:     &databasepb.Backups{Status: &backuppb.Status{Since: o.now}},
		CreatedAt:   o.now,
	}
	row.Spec = withDefaultStore(o, row)
	state.Put(o.WriteTx, row)
	return done(given.GetId()), nil
}

func checkNewDatabase(o *op, db *databasepb.Database) error {
	ref := db.GetApp()
	project := o.Project(ref.GetProject())
	switch {
	case db.GetId() == "" || ref.GetApp() == "" || ref.GetWorkspace() == "":
		return errs.New(errs.Invalid, "a database needs an id, a name and a workspace")
	case project == nil:
		return errs.New(errs.NotFound, "there is no project %q", ref.GetProject())
	case o.Deployment(db.GetId()) != nil || hasSavedID(o, db):
		return errs.New(errs.AlreadyExists, "database id %q is already in use", db.GetId())
	}
	if err := cmp.Or(checkDatabaseName(o, ref, db), checkOwnDatabaseID(o, db.GetId()), checkDatabaseNotLost(o, db)); err != nil {
		return err
	}
	if len(o.Databases(&apppb.Ref{Project: project.GetName()})) >= maxDatabases {
		return errs.New(errs.Exhausted, "project %q has %d databases and may have no more: destroy some",
			project.GetName(), maxDatabases)
	}
	return nil
}

// checkDatabaseName refuses a name that an app or a database has.
func checkDatabaseName(o *op, ref *apppb.Ref, db *databasepb.Database) error {
	mayShare := o.active(nodeVersion10) && isRedis(db) && len(o.AppDeployments(ref, false, 1)) == 0
	switch {
	case hasApp(o.Project(ref.GetProject()), ref.GetApp()) && !mayShare:
		return errs.New(errs.AlreadyExists,
			"project %q has, or has had, an app named %q: give the database another name",
			ref.GetProject(), ref.GetApp())
	case len(o.Databases(ref)) > 0:
		return errs.New(errs.AlreadyExists, "there is a database %s already: choose another name", ref.GetApp())
	}
	return nil
}

// databaseDelete forgets a database. Its deployment stays recorded as destroyed, so that machines which
// return later can learn that the database's volumes are no longer needed.
func databaseDelete(o *op, c *commandpb.DatabaseDelete) (*commandpb.Result, error) {
	if err := o.checkFence(c.GetFence()); err != nil {
		return nil, err
	}
	db := o.Database(c.GetId())
	if db.GetState() != databasepb.State_STATE_DESTROYING {
		return nil, errs.New(errs.Conflict, "database %s is not being destroyed", db.Name())
	}
	endDeployment(o, o.Deployment(db.GetId()))
	if token := o.Token(db.GetLockTokenId()); token != nil {
		revoke(o, token)
	}
	dropLock(o, db.GetId())
	state.Delete(o.WriteTx, db)
	return done(db.GetId()), nil
}

func databaseRequest(o *op, c *commandpb.DatabaseRequest) (*commandpb.Result, error) {
	row := proto.CloneOf(o.Database(c.GetId()))
	if row.GetState() != databasepb.State_STATE_READY {
		return nil, errs.New(errs.Conflict,
			"database %s is being created or destroyed: see \"waypoint database status\"", row.Name())
	}
	if row.GetSpec().GetDisposable() {
		return nil, errs.New(errs.Conflict, "database %s is in a fork or a preview, which has no backups: "+
			`to keep its present data, use "waypoint workspace fork"`, row.Name())
	}
	if c.GetTest() {
		row.Backups.TestsRequested++
	} else {
		row.Backups.Requested++
	}
	state.Put(o.WriteTx, row)
	return done(row.GetId()), nil
}

// databaseReport records the end of a backup or a restore test, unless the store has changed meanwhile.
func databaseReport(o *op, c *commandpb.DatabaseReport) (*commandpb.Result, error) {
	if o.caller.nodeID == "" {
		return nil, errs.New(errs.PermissionDenied, "only servers report backups")
	}
	old := o.Database(c.GetId())
	if old == nil || old.GetSpec().Location() != c.GetLocation() {
		return unchanged(c.GetId()), nil
	}
	row := proto.CloneOf(old)
	b := row.GetBackups()
	failure := &backuppb.Failure{At: o.now, Error: c.GetError()}
	switch {
	case c.GetTest() && c.GetError() != "":
		b.Status.TestFailure = failure
	case c.GetTest():
		b.Status.TestedAt = o.now
	case c.GetError() != "":
		b.Status.BackupFailure = failure
	default:
		b.Status.BackedUpAt = o.now
		b.Timeline = c.GetTimeline()
		if c.GetFull() {
			b.FullAt = o.now
		}
		if o.active(nodeVersion6) && row.GetSpec().GetStore().GetGateway() {
			b.FirstAt = cmp.Or(b.GetFirstAt(), o.now)
		}
	}
	if c.GetTest() {
		b.TestsAnswered = max(b.GetTestsAnswered(), c.GetAnswers())
	} else {
		b.Answered = max(b.GetAnswered(), c.GetAnswers())
	}
	state.Put(o.WriteTx, row)
	return done(row.GetId()), nil
}

// databaseRelease revokes the lease of a member. A member that has restarted holds a new lease, so a late
// command does no harm.
func databaseRelease(o *op, c *commandpb.DatabaseRelease) (*commandpb.Result, error) {
	if !revokeLease(o, c.GetId(), c.GetLease()) {
		return unchanged(c.GetId()), nil
	}
	return done(c.GetId()), nil
}

// restoresConfined reports whether the calling job makes a database from the record of a confined one. The new database
// has another name at first if it will replace one, and no origin if it was left out of the backups.
func restoresConfined(o *op, db *databasepb.Database) bool {
	origin := db.GetSpec().GetOrigin().GetStore()
	for _, saved := range o.Checkpoint(o.caller.job.GetSpec().GetCheckpoint().GetId()).GetDatabases() {
		isOrigin := origin != nil && origin.GetPath() == saved.GetRepository().GetStore().GetPath()
		if saved.GetRecord().GetConfined() && (isOrigin || saved.GetName() == db.Name()) {
			return true
		}
	}
	return false
}

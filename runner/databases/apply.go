package databases

import (
	"context"
	"crypto/rand"
	"fmt"
	"path"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/databasepb"
	"waypoint/api/runnerpb"
	"waypoint/database"
	"waypoint/database/engines"
	"waypoint/database/redis"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/token"
	"waypoint/runner/databases/containers"
	"waypoint/runner/projectfile"
	"waypoint/runner/swarm"
)

// Describe returns the engine of a database block, and the part of the spec that the block says. It finds all mistakes
// that need neither Docker nor the cluster.
func Describe(block *projectfile.Database) (database.Engine, *databasepb.Spec, error) {
	engine, err := engines.Find(block.Use.Plugin)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", block.Use.Position(), err)
	}
	body := engine.NewBody()
	if err := block.Use.Decode(body, nil); err != nil {
		return nil, nil, err
	}
	store := proto.CloneOf(block.Backup.Store)
	store.AccessKeyId = ""
	store.SecretAccessKey = ""
	store.Password = ""
	spec := &databasepb.Spec{
		Engine:      block.Use.Plugin,
		Resources:   block.Resources,
		Store:       store,
		BackupEvery: durationpb.New(block.Backup.Every),
		BackupKeep:  durationpb.New(block.Backup.Keep),
		LeftOut:     block.NoBackup,
		Cache:       block.Cache,
	}
	if block.Cache && !engine.Traits().Snapshots {
		return nil, nil, errs.New(errs.Invalid, `%s: only Redis can be a cache: remove "cache = true"`, block.Use.Position())
	}
	err = engine.Describe(body, spec)
	if err == nil {
		err = containers.CheckResources(block.Resources)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", block.Use.Position(), err)
	}
	return engine, spec, nil
}

// Variables returns the variables in which apps get the URLs of a project's databases, by the names of the databases.
// A database gets its engine's usual variable. If that variable is taken, the database's name is put before it.
func Variables(blocks []*projectfile.Database) map[string]string {
	taken := map[string]bool{}
	for _, block := range blocks {
		taken[block.Variable] = true
	}
	variables := map[string]string{}
	for _, block := range blocks {
		variable := block.Variable
		engine, err := engines.Find(block.Use.Plugin)
		if variable == "" && err == nil {
			variable = engine.Traits().Variable
			if taken[variable] {
				variable = strings.ToUpper(strings.ReplaceAll(block.Name, "-", "_")) + "_" + variable
			}
		}
		variables[block.Name] = variable
		taken[variable] = true
	}
	return variables
}

// Apply makes a database what its block says. It waits for the members that it starts, and for no others. With rebuild
// it makes the members' image again, which gives them a newer entrypoint, for example.
func (j *Job) Apply(ctx context.Context, block *projectfile.Database, rebuild bool) (*databasepb.Status, error) {
	engine, spec, err := Describe(block)
	if err != nil {
		return nil, err
	}
	t, err := j.open(ctx, block.Name)
	switch {
	case errs.Is(err, errs.NotFound):
		t, err = j.create(ctx, block.Name, engine)
	case err == nil && t.db.GetState() == databasepb.State_STATE_DESTROYING:
		err = errs.New(errs.Conflict, `it is being destroyed: finish that with "waypoint database destroy %s"`, block.Name)
	case err == nil && t.db.GetSpec().GetEngine() != spec.GetEngine():
		err = errs.New(errs.Conflict, "it uses %s: give the new one another name", t.db.GetSpec().GetEngine())
	case err == nil:
		err = t.checkReach()
	}
	if err != nil {
		return nil, err
	}
	old := t.db.GetSpec()
	oldSecrets := proto.CloneOf(t.secrets)
	// These fields are not in the block: earlier jobs have set them.
	spec.Image = old.GetImage()
	spec.BaseDigest = old.GetBaseDigest()
	spec.Format = old.GetFormat()
	spec.Origin = old.GetOrigin()
	spec.WantedMembers = new(uint32(block.Members))
	wanted := block.Members
	if wanted == database.FullMembers && old.GetWantedMembers() == database.FullMembers {
		wanted = 0 // A database that has lost machines must not keep its apps from being deployed.
	}
	if j.Disposable {
		j.printf("in a fork or a preview, it has one member and no backups")
		makeDisposable(spec)
		wanted = 1
	}
	t.db.Spec = spec
	if err := t.setLogin(block, old); err != nil {
		return nil, err
	}
	if err := t.setStore(ctx, block.Backup, old); err != nil {
		return nil, err
	}
	if spec.Placement, err = t.place(old.GetPlacement(), wanted); err != nil {
		return nil, err
	}
	if err := t.prepare(ctx, old, rebuild); err != nil {
		return nil, err
	}
	secretsChanged := old == nil || !proto.Equal(t.secrets, oldSecrets)
	if err := t.record(ctx, secretsChanged); err != nil {
		return nil, err
	}
	t.reportKey()
	status, err := t.renameAndConverge(ctx)
	if err != nil || old == nil {
		return status, err
	}
	return status, t.applyPassword(ctx, status, t.secrets.GetPassword() != oldSecrets.GetPassword())
}

// create returns a new database without a spec. It is not recorded yet.
func (j *Job) create(ctx context.Context, name string, engine database.Engine) (*target, error) {
	t := &target{
		Job:    j,
		engine: engine,
		db:     &databasepb.Database{Id: ids.New(), App: j.ref(name), State: databasepb.State_STATE_CREATING},
		secrets: &databasepb.Secrets{
			EntrypointToken:     token.New().Text(ids.New()),
			LockToken:           token.New().Text(ids.New()),
			Password:            rand.Text(),
			AdminPassword:       rand.Text(),
			ReplicationPassword: rand.Text(),
		},
	}
	if err := t.findMachines(ctx); err != nil {
		return nil, err
	}

	if t.pool.Swarm != "" {
		t.spare = swarm.Spare(runnerpb.NewRunnerServiceClient(j.Conn))(ctx)
	}
	return t, nil
}

// setStore gives the database a path of its own in its bucket, and sets the store's secrets. The recorded keys stay if
// the block has none, so that not everybody who deploys needs them.
func (t *target) setStore(ctx context.Context, block projectfile.Backup, old *databasepb.Spec) error {
	given := block.Store
	spec := t.db.GetSpec()
	if spec.Location() == "" {
		t.secrets.Store = nil
		return nil
	}
	spec.Store.Path = path.Join(given.GetPath(), t.Workspace, t.db.FirstName()+"-"+t.db.GetId())
	if spec.Location() == old.Location() && given.GetPassword() != t.secrets.GetStore().GetPassword() {
		return errs.New(errs.Conflict,
			`backup: the password of the backups in %s cannot change: keep it, or choose another path in "to"`,
			spec.Location())
	}
	return t.chooseKey(ctx, block, old)
}

// provideImage makes sure that the spec has an image which the members' machines can get, and which can use their data.
// With build it makes a new image. Otherwise it keeps the image of the spec, and only adds the supervisor if that is
// missing or older.
func (t *target) provideImage(ctx context.Context, build bool) (err error) {
	spec := t.db.GetSpec()
	if build {
		image, format, err := t.containers().Build(ctx, t.recipe())
		if err != nil {
			return err
		}
		if err := t.checkFormat(format); err != nil {
			return err
		}
		spec.Image = image
		spec.Format = format
		spec.BaseDigest = containers.BaseDigest(ctx, spec.GetBaseImage())
	}
	spec.Image, err = t.shared(ctx, spec.GetImage())
	if err != nil || build || spec.GetEngine() == redis.Name { // Redis keeps the supervisor of its release.
		return err
	}
	return t.renewSupervisor(ctx)
}

// renewSupervisor gives the spec an image with the supervisor of this release, if it can.
func (t *target) renewSupervisor(ctx context.Context) error {
	spec := t.db.GetSpec()
	supervised, err := t.containers().AddSupervisor(ctx, spec.GetImage(), t.Programs)
	if err == nil {
		supervised, err = t.shared(ctx, supervised)
	}
	if err == nil {
		spec.Image = supervised
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}

	// In a swarm, a member does not start without a supervisor.
	if t.pool.Swarm != "" && containers.LacksSupervisor(ctx, spec.GetImage()) {
		return fmt.Errorf("add waypoint-member to the image: %w", err)
	}

	// An older supervisor works, so this must not stop a deployment or a restore.
	fmt.Fprintf(t.containers().Output, "Warning: the image does not get the waypoint-member of this release: %v\n", err)
	return nil
}

// shared returns a name by which the machines of all members can get an image.
func (t *target) shared(ctx context.Context, image string) (string, error) {
	if t.pool.Swarm == "" || strings.Contains(image, "@") {
		return image, nil
	}
	return t.containers().Share(ctx, image, t.Programs.Entrypoint)
}

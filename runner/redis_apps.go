package runner

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"slices"
	"strconv"

	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/volumepb"
	"waypoint/database"
	"waypoint/database/inapp"
	"waypoint/database/redis"
	"waypoint/protocol"
	"waypoint/runner/databases"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker"
	"waypoint/runner/plugin/registry"
	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/generate"
	"waypoint/runner/recipe"
	"waypoint/runner/secrets"
)

// This file turns the Redis blocks of a project into apps with a volume each. Replication, backups, forks and atomic
// updates then need to know nothing of Redis.

// addRedisApps gives each Redis block its app, unless the block has members that this job must leave alone.
func addRedisApps(ctx context.Context, p *pipeline) error {
	if !p.Spec.Deploys() {
		return nil
	}
	for _, block := range p.project.Databases {
		// An earlier attempt may have had the same project.
		if block.Use.Plugin != redis.Name || block.App != nil {
			continue
		}
		if err := addRedisApp(ctx, p, block); err != nil {
			return fmt.Errorf("database %s: %w", block.Name, err)
		}
	}
	return nil
}

func addRedisApp(ctx context.Context, p *pipeline, block *projectfile.Database) error {
	_, spec, err := databases.Describe(block)
	if err != nil {
		return err
	}
	conversion, err := databases.FindConversion(ctx, databaseStage{p.operation}.job(), block.Name)
	if err != nil {
		return err
	}

	// A server of release 0.7 cannot rename the members, and its runners would not find the app for a stored version.
	isUpgraded := p.Registration.GetRecordsConsent()
	if conversion != nil && (!isUpgraded || p.Spec.GetApp() != "") {
		return nil
	}
	if !isUpgraded {
		return protocol.NeedsFinalizing("a new Redis")
	}

	password, err := redisPassword(ctx, p, block, conversion)
	if err != nil {
		return err
	}
	body, err := redisBody(p.project, block, spec, password)
	if err != nil {
		return err
	}

	// Both structs have only fields that JSON can encode.
	build, _ := json.Marshal(registry.RefBody{Image: spec.GetBaseImage(), PullPolicy: string(plugin.PullMissing)})
	deploy, _ := json.Marshal(body)
	block.App = &projectfile.App{
		Name:    block.Name,
		Dir:     p.project.Dir,
		Env:     map[string]string{},
		Own:     map[string]bool{},
		Policy:  &projectfile.Policy{Reload: "next-start"}, // The variables of the other apps mean nothing to Redis.
		Service: &deploymentpb.Service{Worker: true, NoHostname: true, Health: &deploymentpb.HealthCheck{Command: redis.ReadyCommand()}},
		Build:   &projectfile.Stage{Use: projectfile.EvaluatedUse("docker-ref", build)},
		Deploy:  &projectfile.Stage{Use: projectfile.EvaluatedUse("docker", deploy)},
	}
	addRedisVolume(p.project, block)
	p.project.AddFirst(block.App)
	block.URL, err = connectRedis(p, block.App)
	return err
}

// redisPassword returns the password of a block's apps, or "" if they need none. The cluster keeps it as a generated secret.
func redisPassword(ctx context.Context, p *pipeline, block *projectfile.Database, conversion *databases.Conversion) (string, error) {
	var body redis.Body
	if err := block.Use.Decode(&body, nil); err != nil || body.NoPassword {
		return "", err
	}
	form, err := generate.NewRecipe(generate.Password, nil)
	if err != nil {
		return "", err
	}

	secret := projectfile.Generated{Name: "waypoint_redis_" + block.Name, Recipe: form, IsNotInData: true}
	switch {
	case body.Password != nil:
		secret.Given = *body.Password
	case conversion != nil: // The versions that serve, and those to which a rollback returns, have that of the members.
		if secret.Given, err = conversion.Password(ctx); err != nil {
			return "", err
		}
	}

	job := &secrets.Job{API: p.projects, Project: p.Spec.GetProject(), Workspace: p.Spec.GetWorkspace(), Deploys: true, Output: io.Discard}
	values, err := job.Generate(ctx, []projectfile.Generated{secret})
	return values[secret.Name], err
}

// redisBody returns the deploy block of a Redis.
func redisBody(project *projectfile.Project, block *projectfile.Database, spec *databasepb.Spec, password string) (*docker.Body, error) {
	command, err := redis.Command(spec, password)
	body := &docker.Body{
		Command:           command,
		StaticEnvironment: map[string]string{},
		Volumes:           []string{database.VolumeOf(block.Name) + ":" + redis.DataDir},
		Resources:         block.Resources,
		NoPort:            true,
	}
	if password != "" {
		body.StaticEnvironment[redis.PasswordVariable] = password
	}
	if block.Cache {
		body.StaticEnvironment[inapp.CacheVariable] = "1"
	}

	// Apps that stay out of their machine's network can reach Redis only by its name.
	body.ProjectNetwork = slices.ContainsFunc(project.Apps, func(app *projectfile.App) bool {
		var other docker.Body
		return pluginName(app.Deploy) == "docker" && app.DecodeKnownDeploy(&other) == nil && other.ProjectNetwork
	})
	return body, err
}

// addRedisVolume passes on what a block says about copies and backups. A volume block of the file comes first.
func addRedisVolume(project *projectfile.Project, block *projectfile.Database) {
	volume := projectfile.Volume{Name: database.VolumeOf(block.Name), Asynchronous: block.Cache, NoBackup: block.NoBackup}
	if block.Members == 1 {
		volume.Copies = 1
	}
	if !slices.ContainsFunc(project.Volumes, func(v projectfile.Volume) bool { return v.Name == volume.Name }) {
		project.Volumes = append(project.Volumes, volume)
	}

	if block.HasBackupBlock && !block.NoBackup {
		block.App.Backups = []projectfile.VolumeBackup{{Backup: block.Backup, Volume: volume.Name, Image: volumepb.DefaultImage}}
	}
}

// connectRedis decides where the app of a Redis block listens in the job's workspace, and returns its URL. The app may
// come from the recipe of another workspace.
func connectRedis(p *pipeline, app *projectfile.App) (string, error) {
	var body docker.Body
	if err := app.Deploy.Use.Decode(&body, nil); err != nil {
		return "", err
	}
	password := body.StaticEnvironment[redis.PasswordVariable]

	addr := net.JoinHostPort(app.Name, strconv.Itoa(redis.Engine{}.Traits().Port))
	hostPort := 0
	servers := &plugin.Entrypoint{ServerAddrs: p.data().Servers}
	if servers.Loopback() && !body.ProjectNetwork && !p.Registration.GetFork().GetInternalNetworks() {
		hostPort = redisHostPort(p.Spec.GetProject(), p.Spec.GetWorkspace(), app.Name)
		addr = net.JoinHostPort("127.0.0.1", strconv.Itoa(hostPort))
	}

	recipe.ChangeBody(app, func(body *docker.Body) {
		body.Command = redis.Listening(body.Command, hostPort)
		delete(body.StaticEnvironment, redis.PortVariable)
		if hostPort != 0 {
			body.StaticEnvironment[redis.PortVariable] = strconv.Itoa(hostPort)
		}
	})

	spec := &databasepb.Spec{Login: &databasepb.Login{NoPassword: password == ""}}
	address := redis.Engine{}.URL(spec, &databasepb.Secrets{Password: password}, addr, false)
	p.noteDatabase(app.Name, address)
	return address, nil
}

// redisHostPort returns the port of a Redis in its machine's network, which apps share if the servers have only loopback
// addresses. It follows from the names, so that each job finds the same one, and a fork never gets that of its source.
// The range is below the ports that entrypoints and the kernel choose.
func redisHostPort(project, workspace, name string) int {
	return 10000 + int(crc32.ChecksumIEEE([]byte(project+"/"+workspace+"/"+name))%10000)
}

package runner

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/internal/token"
	"waypoint/runner/confine"
	"waypoint/runner/job"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
	"waypoint/runner/tags"
)

// deployStage starts the instances of a new deployment and waits until they are ready.
type deployStage struct {
	appPipeline
	replaced  bool                     // the platform has stopped other deployments for the new one
	hadRules  bool                     // the cluster had rules for the app's URLs when the deployment began
	isUnready bool                     // the deployment has failed because of its instances
	ports     []*deploymentpb.PortSpec // of the new deployment
	origin    *deploymentpb.Origin     // of the image in the last plan
}

// run deploys an artifact. If record is nil, it deploys the artifact that the job selects, by default the latest. It
// returns no deployment if the app has not changed and a new version would interrupt it.
func (s *deployStage) run(ctx context.Context, record *deploymentpb.Artifact) (d *deploymentpb.Deployment, err error) {
	if err := s.adaptToCluster(ctx); err != nil {
		return nil, err
	}
	if err := s.attempt.steps.resumeUsed(ctx, s.appPipeline); err != nil {
		return nil, err
	}
	if same := s.unchanged(ctx, record); same != nil {
		if err := s.setRules(ctx); err != nil {
			return nil, err
		}
		return nil, s.attempt.steps.keep(ctx, s, same)
	}
	if err := checkSpared(s.appPipeline); err != nil {
		return nil, err
	}
	if len(s.app.Deploy.HooksAt(projectfile.Before)) > 0 {
		beforeChange(ctx, s.pipeline)
	}
	err = s.Stage("deploy", s.app.Name, func() (_ string, err error) {
		if record == nil {
			record, err = s.findArtifact(ctx)
			if err != nil {
				return "", err
			}
		}
		if err := s.hooks(ctx, s.app.Deploy, projectfile.Before); err != nil {
			return "", err
		}
		if len(s.app.Deploy.HooksAt(projectfile.Before)) > 0 && s.prepared == nil {
			s.attempt.choices.Delete(record.GetId()) // A hook may have made the image, or have logged in to its registry.
		}
		d, err = s.deployArtifact(ctx, record)
		if err != nil {
			return "", err
		}
		return describeDeployment(d), s.hooks(ctx, s.app.Deploy, projectfile.After)
	})
	return d, err
}

// adaptToCluster finds the settings of the app that depend on what the cluster has now.
func (s *deployStage) adaptToCluster(ctx context.Context) (err error) {
	s.ports, err = s.planPorts(ctx)
	return err
}

// describeDeployment returns a message such as "v3 on host a: 2 instances".
func describeDeployment(d *deploymentpb.Deployment) string {
	text := fmt.Sprintf("v%d", d.GetSequence())
	if d.GetHost() != "" {
		text += " on host " + d.GetHost()
	}
	if d.GetCompleted() > 0 && d.GetInstances() == 0 {
		return text + ": completed"
	}
	switch d.GetInstances() {
	case 0:
		return text
	case 1:
		return text + ": 1 instance"
	}
	return fmt.Sprintf("%s: %d instances", text, d.GetInstances())
}

func (s *deployStage) findArtifact(ctx context.Context) (*deploymentpb.Artifact, error) {
	request := &deploymentpb.GetArtifactRequest{Id: s.Spec.GetArtifactId()}
	if request.Id == "" {
		request.App = s.ref()
	}
	answer, err := s.deployments.GetArtifact(ctx, request)
	return answer.GetArtifact(), err
}

// plan returns the app's platform, the request for it, and what the platform will do to deploy an artifact. For dryRun,
// see plugin.DeployRequest.
func (s *deployStage) plan(
	ctx context.Context, record *deploymentpb.Artifact, dryRun bool,
) (plugin.Platform, *plugin.DeployRequest, *plugin.Plan, error) {
	platform, body, err := findPlugin(s.app.Deploy, s.config.Plugins.Platform)
	if err != nil {
		return nil, nil, nil, err
	}
	artifact, err := s.fromRecord(record)
	if err != nil {
		return nil, nil, nil, err
	}
	if err := checkArchive(s.pluginApp(), artifact); err != nil {
		return nil, nil, nil, err
	}
	s.setLogin(artifact)
	choice, err := chooseImage(ctx, s, record)
	if err != nil {
		return nil, nil, nil, err
	}
	choice.Apply(artifact)
	s.origin = choice.Origin
	if err := adoptImageHealth(ctx, s.appPipeline, artifact); err != nil {
		return nil, nil, nil, err
	}
	req := &plugin.DeployRequest{
		App:        s.pluginApp(),
		Body:       confine.Steady(s.pluginApp(), body),
		Artifact:   artifact,
		Port:       int(s.app.Service.GetPort()),
		Ports:      portsForPlugin(s.ports),
		Settings:   settingsOf(s.app),
		Lifetime:   pluginLifetime(s.app.Lifetime()),
		Overlap:    overlapOf(s.project, s.app),
		Output:     s.Output(),
		Known:      s.known,
		Siblings:   s.siblings(),
		Labels:     machineLabels(s.config),
		Spare:      spareMachine(s.config),
		DryRun:     dryRun,
		ShareData:  s.Spec.GetShareData(),
		Hosts:      s.hosts,
		Entrypoint: plugin.Entrypoint{Binary: s.config.entrypoint(s.app)},
	}
	req.ImageReady = func(ctx context.Context, name string) { saveImage(ctx, s.appPipeline, name) }
	req.LimitsEarlyFailures = s.app.Service.GetMaxEarlyFailures() > 0
	req.Ports.Extra = s.app.Service.GetExtraPorts()
	req.Entrypoint.HealthCommand = s.app.Service.GetHealth().GetCommand()
	req.Entrypoint.OwnAddress = s.app.Service.GetOwnAddress()
	for _, file := range s.app.Files {
		req.Entrypoint.Files = append(req.Entrypoint.Files, file.Path)
	}
	if err := checkVolumesStay(ctx, s, req); err != nil {
		return nil, nil, nil, err
	}
	plan, err := platform.Plan(ctx, req)
	if err == nil {
		err = cmp.Or(checkLifetime(req, plan), checkRules(s.app, plan), checkPublishes(req, plan),
			checkOverlap(platform, req), backupBlocks(s.appPipeline).Check(plan))
	}
	return platform, req, plan, err
}

// deployArtifact plans a deployment, records it, and runs it.
func (s *deployStage) deployArtifact(
	ctx context.Context, record *deploymentpb.Artifact,
) (*deploymentpb.Deployment, error) {
	platform, req, plan, err := s.plan(ctx, record, false)
	if err == nil && s.attempt.isHeld() {
		err = checkPlanRevertible(s, plan)
	}
	if err != nil {
		return nil, err
	}
	if s.app.Service.GetImageHealth() != nil && s.app.Service.GetHealth() == nil {
		s.Printf("Warning: the image of %s has no HEALTHCHECK, so it may count as ready too early: "+
			"give it a health check.\n", s.app.Name)
	}
	req.Prepared = s.prepared[s.app.Name].image
	announceStart(ctx, s, req, plan)
	create := &deploymentpb.CreateDeploymentRequest{
		App:        s.ref(),
		Fence:      s.Fence,
		ArtifactId: record.GetId(),
		Plugin:     pluginName(s.app.Deploy),
		Instances:  uint32(plan.Instances),
		Entrypoint: plan.Entrypoint,
		Data:       plan.Data,
		Service:    s.app.Service,
		Storage:    storageRecord(plan),
		Schedules:  s.app.Schedules,
		Demands:    demandsRecord(plan.Demands),
		Ports:      s.ports,

		Lifetime:    s.app.Lifetime(),
		RestartWith: s.app.RestartWith,
		Uses:        s.project.Uses(s.app),
		SleepSpec:   sleepRecord(s.app, plan),
		FileFormat:  s.project.Format(),

		StaticVariables: staticVariables(s.appPipeline),
		GivenValues:     s.app.Given,
	}
	create.Storage.Database = s.origin.GetDatabase()
	tags.NoteFollowed(create.Storage, s.origin)
	if plan.HostBound {
		create.Host = s.Host
	}
	created, err := token.CreateDeployment(ctx, s.deployments, create)
	if err != nil {
		return nil, fmt.Errorf("record the deployment: %w", err)
	}
	d := created.GetDeployment()
	req.ID = d.GetId()
	req.Sequence = d.GetSequence()
	req.Data = plan.Data
	req.Volumes = plan.Volumes
	req.Entrypoint.ServerAddrs = created.GetServerAddrs()
	req.Entrypoint.ServerCA = created.GetServerCa()
	req.Entrypoint.Token = created.GetEntrypointToken()
	if !plan.PrintsToken {
		s.Log.Hide(req.Entrypoint.Token)
	}
	s.hadRules = created.GetHasRules()
	return s.runDeploy(ctx, platform, req, d)
}

// runDeploy starts the instances of a recorded deployment, and records the result. If the instances do not become
// ready, it discards the deployment.
func (s *deployStage) runDeploy(
	ctx context.Context, platform plugin.Platform, req *plugin.DeployRequest, d *deploymentpb.Deployment,
) (*deploymentpb.Deployment, error) {
	url, err := s.startInstances(ctx, platform, req, d)
	finish := &deploymentpb.FinishDeploymentRequest{Id: d.GetId(), Fence: s.Fence, Url: url, Error: s.Log.ErrorText(err)}
	recordCtx, cancel := job.RecordContext(ctx)
	defer cancel()
	finished, recordErr := s.deployments.FinishDeployment(recordCtx, finish)
	if err != nil {
		if recordErr != nil || !keepForShell(ctx, s, d) {
			s.discard(ctx, d)
		}
		return nil, fmt.Errorf("v%d: %w", d.GetSequence(), err)
	}
	if recordErr != nil {
		return nil, fmt.Errorf("record the deployment: %w", recordErr)
	}
	s.deployment(finished.GetDeployment()).retire(ctx, platform)
	return finished.GetDeployment(), nil
}

// startInstances configures and starts the instances and waits until they are ready. It
// returns the URL that the platform has given the deployment, if any.
func (s *deployStage) startInstances(
	ctx context.Context, platform plugin.Platform, req *plugin.DeployRequest, d *deploymentpb.Deployment,
) (url string, err error) {
	if err := s.configure(ctx, d.GetId()); err != nil {
		return "", err
	}
	warnOfOverrides(ctx, s, d)
	// Rules that restrict access are set before the instances start, so that the new deployment is never unprotected.
	// Rules that may lift a restriction are set afterward, so that a failed deployment does not expose the serving one.
	rulesFirst := s.app.Rules.Restricts() || !s.hadRules
	if rulesFirst {
		if err := s.setRules(ctx); err != nil {
			return "", err
		}
	}
	req.Serving = s.describeServing(ctx)
	minReady := s.minReady(ctx) // The serving version may be about to stop.
	deployed, err := s.callDeploy(ctx, platform, req)
	if err != nil {
		return "", err
	}
	s.member.noteStarted()
	s.attempt.steps.noteStart(d)
	s.storeRecipe(ctx, platform, req, d) // The instances start meanwhile.
	s.replaced = deployed.Replaced
	if d.IsTask() {
		return "", s.awaitTask(ctx, platform, s.deployment(d))
	}
	failed, err := s.deployment(d).readiness(platform).lasting(minReady).await(ctx)
	if port := s.contestedPort(ctx, deployed.OwnPorts, failed); port != 0 {
		failed, err = s.redeploy(ctx, platform, req, d, port)
	}
	if err != nil {
		s.isUnready = len(failed) > 0
		err = withShortage(err, showLastLines(ctx, s.operation, d, failed))
	} else if !rulesFirst {
		err = s.setRules(ctx)
	}
	return deployed.URL, err
}

// callDeploy lets the platform start the instances, while it does nothing else for the job.
func (s *deployStage) callDeploy(
	ctx context.Context, platform plugin.Platform, req *plugin.DeployRequest,
) (*plugin.Deployed, error) {
	s.attempt.deploying.Lock()
	defer s.attempt.deploying.Unlock()

	// The job's first stop waits for the runs of all its apps. They may need this app, as a database. And if they delayed
	// a later stop, the job would stand still half done.
	runs := &runsStage{operation: s.operation, app: s.app.Name}
	if !hasAwaitedAllRuns(s.operation) && waitsForRuns(s.operation) {
		runs.app = s.Spec.GetApp()
	}
	defer runs.end()
	req.BeforeStop = runs.beforeStop
	return platform.Deploy(ctx, req)
}

// fromRecord is the inverse of buildStage.toRecord. It returns an error if the artifact exists only
// on another machine.
func (s *deployStage) fromRecord(record *deploymentpb.Artifact) (*plugin.Artifact, error) {
	if host := record.GetHost(); host != "" && host != s.Host {
		return nil, errs.New(errs.Invalid, "artifact %s exists only on host %s, not on %s: "+
			"build it again, or use a runner on that host", record.GetDescription(), host, s.Host)
	}
	artifact := &plugin.Artifact{Description: record.GetDescription(), HostBound: record.GetHost() != ""}
	if image := record.GetImage(); image != nil {
		artifact.Image = &plugin.Image{
			Name:       image.GetName(),
			Digest:     image.GetDigest(),
			Pushed:     image.GetPushed(),
			Entrypoint: image.GetEntrypoint(),
			Built:      image.GetBuilt(),
			Ports:      plugin.ImagePorts{Env: int(image.GetEnvPort()), Exposed: int(image.GetExposedPort())},
		}
	}
	if len(record.GetData()) == 0 {
		return artifact, nil
	}
	if err := json.Unmarshal(record.GetData(), &artifact.Values); err != nil {
		return nil, errs.New(errs.Internal, "decode the artifact: %w", err)
	}
	return artifact, nil
}

// storageRecord returns what the cluster records of a plan's volumes.
func storageRecord(plan *plugin.Plan) *deploymentpb.Storage {
	record := &deploymentpb.Storage{
		Shared:        plan.Shared,
		Writers:       uint32(plan.Instances),
		MountedCopies: plan.Copies,
		TiedBy:        plan.TiedBy,
	}
	for _, v := range plan.Volumes {
		used := &deploymentpb.Volume{Id: v.ID, Name: v.Name, Source: v.Source, Host: v.Host, Machine: v.Machine}
		used.HasCopies = v.HasCopies()
		record.Volumes = append(record.Volumes, used)
	}
	return record
}

// siblings returns the other apps that the project file deploys.
func (s *deployStage) siblings() []plugin.Sibling {
	var all []plugin.Sibling
	for _, app := range s.project.Apps {
		if app.Name == s.app.Name || app.Deploy == nil {
			continue
		}
		sibling := plugin.Sibling{App: appPipeline{s.pipeline, app}.pluginApp(), InJob: s.Spec.GetApp() == ""}
		if app.Deploy.Use != nil && pluginName(app.Deploy) == pluginName(s.app.Deploy) {
			sibling.Body = app.Deploy.Use
		}
		all = append(all, sibling)
	}
	return all
}

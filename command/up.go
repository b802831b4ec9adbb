package command

import (
	"context"

	"github.com/posener/complete"

	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/command/cli"
)

// defaultRetain is how many released deployments are kept.
const defaultRetain = 2

func retainFlag(f *cli.Flags, p *uint) {
	f.Uint(p, "prune-retain", defaultRetain, "keep this `number` of released deployments and destroy older ones; 0 keeps all")
}

func keepFailedFlag(f *cli.Flags, p *bool) {
	f.Bool(p, "keep-failed", "do not destroy the new deployment if its instances do not become ready or before_release fails")
}

func volumesHereFlag(f *cli.Flags, p *bool) {
	f.Bool(p, "volumes-here", "use the volumes of the machine that deploys, and new, empty ones, although those of the project are missing or on another machine")
}

// run returns the Run function of an operation on a project; complete sets
// the fields that only this operation has.
func (o *jobFlags) run(op jobpb.Operation, complete func(ctx context.Context, cc cli.Conn, sel *cli.Selection, spec *jobpb.Spec) error) func(context.Context, *cli.Env, []string) error {
	return func(ctx context.Context, env *cli.Env, args []string) error {
		if err := cli.NoArgs(args); err != nil {
			return err
		}
		sel, err := o.scope.Select(env)
		if err == nil {
			err = sel.CheckAppInFile()
		}
		if err != nil {
			return err
		}
		spec, err := o.spec(env, op, sel)
		if err == nil && sel.File == nil {
			spec.Variables, err = o.scope.Variables(env, "")
		}
		if err == nil {
			err = checkEnviron(env, sel.File, spec.GetVariables())
		}
		if err != nil {
			return err
		}
		return o.conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
			if err := o.chooseSource(ctx, cc, sel, spec); err != nil {
				return err
			}
			if sel.MissingVariables, err = o.checkFile(ctx, env, sel, spec); err != nil {
				return err
			}
			if o.project != nil {
				defer o.project.Close()
			}
			if err := complete(ctx, cc, sel, spec); err != nil {
				return err
			}
			return o.submit(ctx, env, cc, sel, spec)
		})
	}
}

func forceFlag(f *cli.Flags, p *bool) {
	f.Bool(p, "force", "deploy also apps that have not changed and have to stop for a new version")
}

func skipStoreCheckFlag(f *cli.Flags) *bool {
	skip := new(bool)
	f.Bool(skip, "skip-store-check", "keep new keys and settings of backups without trying their bucket, as when the runner cannot reach it")
	return skip
}

func upCommand() *cli.Command {
	f := cli.NewFlags()
	var retain uint
	var keep, here, force, switchDatabase bool
	retainFlag(f, &retain)
	keepFailedFlag(f, &keep)
	volumesHereFlag(f, &here)
	switchDatabaseFlag(f, &switchDatabase)
	forceFlag(f, &force)
	skipStoreCheck := skipStoreCheckFlag(f)
	removeOrphans := removeOrphansFlag(f)
	o := newProjectJobFlags(f).startsInstances(f)
	return &cli.Command{
		Synopsis: "Build, deploy and release the project's apps",
		Help:     readyHelp + "\n\n" + orphansHelp + "\n\n" + operationHelp,
		Examples: `waypoint up
			waypoint up -app=web -workspace=staging -var=tag=v2
			waypoint up -remove-orphans
			waypoint up -remote -runner-label=zone=a
			waypoint up -remote -project=shop -ref=v1.2`,
		Flags:   f,
		Signals: true,
		Run: o.run(jobpb.Operation_OPERATION_UP, func(_ context.Context, _ cli.Conn, _ *cli.Selection, spec *jobpb.Spec) error {
			spec.PruneRetain, spec.KeepFailed, spec.VolumesHere, spec.Force = uint32(retain), keep, here, force
			spec.SkipStoreCheck = *skipStoreCheck
			spec.SwitchDatabase = switchDatabase
			return removeOrphans(spec)
		}),
	}
}

// readyHelp describes when a deployment succeeds.
const readyHelp = `A new version gets traffic only when all of its instances are ready. Otherwise the command prints why, destroys the new version, and exits with 1; the old one continues to serve.

An app that must stop before its new version can start, because both use a volume or a fixed port, is left alone if its image, configuration and settings have not changed. With -force it is deployed anyway.`

func buildCommand() *cli.Command {
	f := cli.NewFlags()
	o := newProjectJobFlags(f)
	return &cli.Command{
		Synopsis: "Build the project's apps",
		Help:     "It builds and pushes artifacts, which \"waypoint deploy\" can deploy.\n\n" + operationHelp,
		Examples: `waypoint build -app=web`,
		Flags:    f,
		Signals:  true,
		Run:      o.run(jobpb.Operation_OPERATION_BUILD, func(context.Context, cli.Conn, *cli.Selection, *jobpb.Spec) error { return nil }),
	}
}

func deployCommand() *cli.Command {
	f := cli.NewFlags()
	var artifact string
	var keep, here, force, switchDatabase bool
	keepFailedFlag(f, &keep)
	volumesHereFlag(f, &here)
	switchDatabaseFlag(f, &switchDatabase)
	forceFlag(f, &force)
	skipStoreCheck := skipStoreCheckFlag(f)
	removeOrphans := removeOrphansFlag(f)
	f.String(&artifact, "artifact", "", complete.PredictAnything, "the artifact with this `ID` from \"waypoint build list\"; default: the latest")
	o := newProjectJobFlags(f).startsInstances(f)
	return &cli.Command{
		Synopsis: "Deploy the latest build",
		Help:     "The new deployment runs next to existing ones. It gets traffic after \"waypoint release\". The command fails if the instances do not become ready, and destroys them.\n\n" + operationHelp,
		Examples: `waypoint deploy -app=web`,
		Flags:    f,
		Signals:  true,
		Run: o.run(jobpb.Operation_OPERATION_DEPLOY, func(_ context.Context, _ cli.Conn, sel *cli.Selection, spec *jobpb.Spec) error {
			spec.KeepFailed, spec.VolumesHere, spec.Force = keep, here, force
			spec.SkipStoreCheck = *skipStoreCheck
			spec.SwitchDatabase = switchDatabase
			if artifact == "" {
				return removeOrphans(spec)
			}
			ref, err := sel.OneApp()
			if err != nil {
				return err
			}
			spec.App, spec.ArtifactId = ref.GetApp(), artifact
			return removeOrphans(spec)
		}),
	}
}

func deploymentFlag(f *cli.Flags, p *string) {
	f.String(p, "deployment", "", f.FromCluster(deploymentVersions), "the `deployment`: a version like v3, or an ID")
}

func releaseCommand() *cli.Command {
	f := cli.NewFlags()
	var deployment string
	var retain uint
	var switchDatabase bool
	deploymentFlag(f, &deployment)
	retainFlag(f, &retain)
	switchDatabaseFlag(f, &switchDatabase)
	o := newProjectJobFlags(f).startsInstances(f)
	return &cli.Command{
		Synopsis: "Release the latest deployment",
		Help:     "A release directs the app's traffic to a deployment. To roll back, release an older one.\n\n" + operationHelp,
		Examples: `waypoint release
			waypoint release -app=web -deployment=v3`,
		Flags:   f,
		Signals: true,
		Run: o.run(jobpb.Operation_OPERATION_RELEASE, func(ctx context.Context, cc cli.Conn, sel *cli.Selection, spec *jobpb.Spec) error {
			spec.PruneRetain, spec.SwitchDatabase = uint32(retain), switchDatabase
			if deployment == "" {
				return nil
			}
			ref, err := sel.OneApp()
			if err != nil {
				return err
			}
			id, err := deploymentID(ctx, deploymentpb.NewDeploymentServiceClient(cc), ref, deployment)
			if err != nil {
				return err
			}
			spec.App, spec.DeploymentIds = ref.GetApp(), []string{id}
			return nil
		}),
	}
}

package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/api/volumepb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/protocol"
)

// backsUpVolumes is the first release whose runners back up volumes.
const backsUpVolumes = "0.2.0"

const volumeJobHelp = `The job runs on "waypoint runner agent" on the volume's machine, where Ctrl-C leaves it
running. Without such a runner, run this command on that machine.`

// newVolumeJobFlags adds the flags of commands that submit jobs about volumes.
func newVolumeJobFlags(f *cli.Flags) *jobFlags {
	return &jobFlags{scope: cli.ProjectScopeFlags(f), log: cli.LogFlags(f, "error"), conn: cli.CallFlags(f)}
}

func volumeBackupCommand() *cli.Command {
	f := cli.NewFlags()
	var test bool
	f.Bool(&test, "test", "then restore the backup into a scratch volume and check it, as the weekly test does")
	opts := newVolumeJobFlags(f)
	return &cli.Command{
		Synopsis: "Back up volumes now",
		Args:     "[VOLUME...]",
		Help: `A volume needs a backup block in the project file, which says where its backups go. The default
is all that have one. Their apps keep running.

` + volumeJobHelp,
		Examples: `waypoint volume backup
			waypoint volume backup -test uploads`,
		Flags:    f,
		Complete: f.FromCluster(volumeNames),
		Signals:  true,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			operations := []jobpb.Operation{jobpb.Operation_OPERATION_VOLUME_BACKUP}
			if test {
				operations = append(operations, jobpb.Operation_OPERATION_VOLUME_TEST)
			}
			run := func(ctx context.Context, jobs *volumeJobs, v *volumepb.Volume) error {
				host := v.GetVolume().Agent()
				if !jobs.reaches(host) {
					return errs.New(errs.Conflict,
						`volume %s is on %s, where no runner is connected: start "waypoint runner agent" there, `+
							`or run this command there`, v.GetVolume().GetName(), host)
				}
				for _, operation := range operations {
					spec := &jobpb.Spec{Operation: operation, App: v.GetBackups().GetApp().GetApp()}
					if err := jobs.run(ctx, v, host, spec); err != nil {
						return err
					}
				}
				return nil
			}
			return withVolumes(ctx, env, opts, args, run)
		},
	}
}

func volumeRestoreCommand() *cli.Command {
	f := cli.NewFlags()
	var at, host, before string
	atFlag(f, &at, "use the last backup until this `time`")
	f.String(&host, "host", "", f.FromCluster(agentHostNames),
		"move the volume to this `host`, as when its machine is lost")
	f.String(&before, "before", "", f.FromCluster(snapshotNames),
		"use the snapshot from before this `version`, or from before the last \"restore\", instead of a backup")
	approve := cli.AutoApproveFlag(f)
	opts := newVolumeJobFlags(f)
	return &cli.Command{
		Synopsis: "Restore volumes from their backups or snapshots",
		Args:     "VOLUME...",
		Help: `The backup is downloaded and verified first. Then the apps with the volume stop, its files are
copied to a new Docker volume and replaced, and the apps start again. Remove that copy with "docker volume rm"
when you no longer need it. A volume with copies keeps its present files as a snapshot instead.

With -host, apps in a swarm follow a plain volume to that machine once all of their volumes are there; others need
"waypoint up". The old machine keeps its files.

` + volumeJobHelp + `

With -before, a volume with copies goes back within seconds to the snapshot from before a deployment, such as v12
or web/v12. Its apps restart in their present versions. Its present files become a snapshot too, to which
-before=restore returns. "waypoint volume snapshots" lists the snapshots.`,
		Examples: `waypoint volume restore uploads
			waypoint volume restore -at="2026-03-01 10:30" uploads
			waypoint volume restore -host=n2 uploads
			waypoint volume restore -before=v12 uploads`,
		Flags:    f,
		Complete: f.FromCluster(restorableNames),
		Signals:  true,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if len(args) == 0 {
				return cli.Usagef("the name of the volume is missing: see \"waypoint volume list\"")
			}
			// An empty -before, as from an unset variable in a script, must not restore a backup instead.
			if f.IsSet("before") {
				if before == "" || at != "" || host != "" {
					return cli.Usagef(`-before needs a version such as v12, and cannot be combined with -at or -host`)
				}
				return restoreSnapshots(ctx, env, opts, args, before, approve)
			}
			until, err := parseBackupTime(at, env.Now())
			if err != nil {
				return err
			}
			run := func(ctx context.Context, jobs *volumeJobs, v *volumepb.Volume) error {
				target := cmp.Or(host, v.GetVolume().Agent())
				hasWriter := v.GetCopies() != nil && !v.GetVolume().Missing()
				if hasWriter && target != v.GetVolume().Agent() {
					return errs.New(errs.Conflict, `volume %s has copies, so -host does not move it: `+
						`use "waypoint volume move %[1]s -to=%s"`, v.GetVolume().GetName(), target)
				}
				if !jobs.reaches(target) {
					return jobs.unreachable(v, target)
				}
				jobs.warnOfSecrets(ctx, v, until)
				if err := approve.Confirm(env, restoreQuestion(v, target, until, env.Now())); err != nil {
					return err
				}
				// Restore the backup that the question has named, even if a newer backup was made while it waited.
				backupAt := cmp.Or(until, v.GetBackups().GetStatus().GetBackedUpAt())
				spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_VOLUME_RESTORE, BackupAt: backupAt}
				return jobs.run(ctx, v, target, spec)
			}
			return withVolumes(ctx, env, opts, args, run)
		},
	}
}

// restorableNames lists the names of volumes that have backups or snapshots. After an error there are none.
func restorableNames(ctx context.Context, cc cli.Conn, ref *apppb.Ref) []string {
	names := slices.Concat(volumeNames(ctx, cc, ref), copiesNames(ctx, cc, ref))
	slices.Sort(names)
	return slices.Compact(names)
}

func restoreQuestion(v *volumepb.Volume, host string, until *timestamppb.Timestamp, now time.Time) string {
	from := "its newest backup"
	if until != nil {
		from = "its last backup until " + localTime(until.AsTime(), now)
	} else if newest := v.GetBackups().GetStatus().GetBackedUpAt(); newest != nil {
		from += ", which is " + amount.Span(now.Sub(newest.AsTime())) + " old"
	}
	name := v.GetVolume().GetName()
	oldHost := v.GetVolume().Agent()
	var effect string
	switch {
	case v.GetVolume().Missing():
		effect = fmt.Sprintf("Volume %s is missing on %s. It comes back on %s, with the files of %s.",
			name, oldHost, host, from)
	case host != oldHost:
		effect = fmt.Sprintf("Volume %s moves to %s, with the files of %s. Newer ones stay on %s.",
			name, host, from, oldHost)
	case v.GetCopies() != nil:
		effect = fmt.Sprintf("Volume %s gets the files of %s. "+
			"Its apps stop meanwhile, and its present files are kept as a snapshot.", name, from)
	default:
		effect = fmt.Sprintf("Volume %s on %s gets the files of %s. "+
			"Its apps stop meanwhile, and its present files are kept in another volume.", name, host, from)
	}
	return output.Escape(effect + " Restore it?")
}

// volumeJobs submits jobs about the volumes of a workspace.
type volumeJobs struct {
	flags  *jobFlags
	env    *cli.Env
	cc     cli.Conn
	agents []string // the hosts with a runner that can back up and restore volumes
}

// volumeFunc is what a command does with each volume that the user has selected.
type volumeFunc func(context.Context, *volumeJobs, *volumepb.Volume) error

// withVolumes calls fn for each of the named volumes. Without names, it calls fn for all volumes whose backups are on.
func withVolumes(ctx context.Context, env *cli.Env, opts *jobFlags, names []string, fn volumeFunc) error {
	sel, err := opts.scope.Select(env)
	if err != nil {
		return err
	}
	return opts.conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
		reply, err := volumepb.NewVolumeServiceClient(cc).List(ctx, &volumepb.ListRequest{App: sel.Ref()})
		if err != nil {
			return fmt.Errorf("list volumes: %w", err)
		}
		chosen, err := chooseVolumes(reply.GetVolumes(), names, sel)
		if err != nil {
			return err
		}
		jobs := &volumeJobs{flags: opts, env: env, cc: cc}
		if jobs.agents, err = agentHosts(ctx, cc); err != nil {
			return err
		}
		for _, v := range chosen {
			if err := fn(ctx, jobs, v); err != nil {
				return err
			}
		}
		return nil
	})
}

func chooseVolumes(all []*volumepb.Volume, names []string, sel *cli.Selection) (chosen []*volumepb.Volume, err error) {
	const remedy = `add backup { volume = "%s" } to its app in the project file, and run "waypoint up"`
	for _, name := range names {
		at := slices.IndexFunc(all, func(v *volumepb.Volume) bool { return v.GetVolume().GetName() == name })
		if at < 0 {
			return nil, noVolume(sel, name)
		}
		if all[at].GetBackups() == nil {
			return nil, errs.New(errs.NotFound, "volume %s has no backups: "+remedy, name, name)
		}
		chosen = append(chosen, all[at])
	}
	if len(names) == 0 {
		chosen = slices.DeleteFunc(all, func(v *volumepb.Volume) bool { return !v.GetBackups().On() })
	}
	if len(chosen) == 0 {
		return nil, errs.New(errs.NotFound, "no volume of project %s has backups in workspace %s: "+remedy,
			sel.Project, sel.Workspace, "NAME")
	}
	return chosen, nil
}

// agentHostNames is agentHosts for completion. After an error there are no names.
func agentHostNames(ctx context.Context, cc cli.Conn, _ *apppb.Ref) []string {
	hosts, _ := agentHosts(ctx, cc)
	return hosts
}

// agentHosts returns the hosts with a runner that can back up and restore volumes, sorted.
func agentHosts(ctx context.Context, cc cli.Conn) (hosts []string, err error) {
	reply, err := runnerpb.NewRunnerServiceClient(cc).List(ctx, &runnerpb.ListRequest{})
	if err != nil {
		return nil, fmt.Errorf("list runners: %w", err)
	}
	for _, r := range reply.GetRunners() {
		attached := r.GetState() == runnerpb.State_STATE_ATTACHED
		newEnough := protocol.CompareReleases(r.GetBuild().GetRelease(), backsUpVolumes) >= 0
		if attached && newEnough && !r.GetLocal() {
			hosts = append(hosts, r.GetHost())
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts), nil
}

// warnOfSecrets is warnOfChangedSecrets for the restore of a volume's last backup until a time, or of its newest.
func (j *volumeJobs) warnOfSecrets(ctx context.Context, v *volumepb.Volume, until *timestamppb.Timestamp) {
	savedAt := v.GetBackups().GetStatus().GetBackedUpAt().AsTime()
	if until != nil {
		savedAt = time.Time{} // Only the job finds out how old that backup is.
	}
	ref := &apppb.Ref{Project: v.GetProject(), Workspace: v.GetVolume().GetWorkspace()}
	warnOfChangedSecrets(ctx, j.env, j.cc, ref, savedAt)
}

// reaches reports whether a job can run on a host.
func (j *volumeJobs) reaches(host string) bool {
	return host == j.env.Host || slices.Contains(j.agents, host)
}

// unreachable returns the error for a restore on a host where no job can run.
func (j *volumeJobs) unreachable(v *volumepb.Volume, host string) error {
	others := j.agents
	if len(others) == 0 {
		others = []string{j.env.Host}
	}
	if host != v.GetVolume().Agent() {
		return errs.New(errs.NotFound, "no runner is connected on %s: set -host to %s",
			host, strings.Join(others, " or "))
	}
	if v.GetCopies() != nil && !v.GetVolume().Missing() {
		return errs.New(errs.Conflict, "volume %s is written on %s, where no runner is connected. "+
			`If that machine is lost, a copy must take over first: see "waypoint volume list"`,
			v.GetVolume().GetName(), host)
	}
	return errs.New(errs.Conflict,
		"volume %s is on %s, where no runner is connected. "+
			"If that machine is lost, restore the volume on another one with -host=%s",
		v.GetVolume().GetName(), host, strings.Join(others, " or -host="))
}

// run runs a job about a volume on a host. If the host has no runner, it is this machine, and the job runs inside
// this command.
func (j *volumeJobs) run(ctx context.Context, v *volumepb.Volume, host string, spec *jobpb.Spec) error {
	opts := *j.flags
	opts.remote = slices.Contains(j.agents, host)
	spec.Project = v.GetProject()
	spec.Workspace = v.GetVolume().GetWorkspace()
	spec.Volume = v.GetVolume().GetName()
	spec.Target = &jobpb.Target{Host: host}
	sel := &cli.Selection{Project: spec.GetProject(), Workspace: spec.GetWorkspace()}
	return opts.submit(ctx, j.env, j.cc, sel, spec)
}

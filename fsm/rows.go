package fsm

import (
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/fsm/state"
)

// Rows returns the objects that a command of this kind makes or changes, as they
// are in tx, or nil if its callers do not need them. An object that has been
// removed since is missing. The rows are shared with the state: clone one before
// changing it.
func Rows(tx *state.Tx, kind commandpb.Kind) *commandpb.Rows {
	switch kind := kind.(type) {
	case *commandpb.Command_TokenCreate:
		return &commandpb.Rows{Token: tx.Token(kind.TokenCreate.GetToken().GetId())}
	case *commandpb.Command_SsoLogin:
		return &commandpb.Rows{Token: tx.Token(kind.SsoLogin.GetToken().GetId())}
	case *commandpb.Command_TokenRevoke:
		return &commandpb.Rows{Token: tx.Token(kind.TokenRevoke.GetId())}
	case *commandpb.Command_ProjectApply:
		name := kind.ProjectApply.GetName()
		return &commandpb.Rows{Project: tx.Project(name), Predecessor: tx.Predecessor(name)}
	case *commandpb.Command_ProjectAllow:
		return &commandpb.Rows{Project: tx.Project(kind.ProjectAllow.GetRequest().GetProject())}
	case *commandpb.Command_ProjectDestroy:
		return &commandpb.Rows{Predecessor: tx.Predecessor(kind.ProjectDestroy.GetName())}
	case *commandpb.Command_ConfigSet:
		return &commandpb.Rows{Variables: variablesOf(tx, kind.ConfigSet.GetChanges())}
	case *commandpb.Command_ConfigPolicySet:
		c := kind.ConfigPolicySet
		return &commandpb.Rows{Policy: tx.ConfigPolicy(c.GetProject(), c.GetApp())}
	case *commandpb.Command_BuildCreate:
		return &commandpb.Rows{Build: tx.Build(kind.BuildCreate.GetBuild().GetId())}
	case *commandpb.Command_BuildFinish:
		build := tx.Build(kind.BuildFinish.GetId())
		return &commandpb.Rows{Build: build, Artifact: tx.Artifact(build.GetArtifactId())}
	case *commandpb.Command_DeploymentCreate:
		d := kind.DeploymentCreate.GetDeployment()
		return &commandpb.Rows{Deployment: tx.Deployment(d.GetId()), HasRules: tx.Site(d.GetApp()).HasRules()}
	case *commandpb.Command_DeploymentFinish:
		return &commandpb.Rows{Deployment: tx.Deployment(kind.DeploymentFinish.GetId())}
	case *commandpb.Command_DeploymentDestroy:
		return &commandpb.Rows{Deployment: tx.Deployment(kind.DeploymentDestroy.GetId())}
	case *commandpb.Command_DeploymentRestart:
		return &commandpb.Rows{Deployment: tx.Deployment(kind.DeploymentRestart.GetId())}
	case *commandpb.Command_DeploymentScale:
		return &commandpb.Rows{Deployment: tx.Deployment(kind.DeploymentScale.GetId())}
	case *commandpb.Command_ReleaseCreate:
		return &commandpb.Rows{Release: tx.Release(kind.ReleaseCreate.GetRelease().GetId())}
	case *commandpb.Command_ReleaseFinish:
		return &commandpb.Rows{Release: tx.Release(kind.ReleaseFinish.GetId())}
	case *commandpb.Command_JobSubmit:
		return &commandpb.Rows{Job: tx.Job(kind.JobSubmit.GetId())}
	case *commandpb.Command_JobCancel:
		return &commandpb.Rows{Job: tx.Job(kind.JobCancel.GetId())}
	case *commandpb.Command_HostnameAdd:
		return &commandpb.Rows{Hostname: tx.Hostname(kind.HostnameAdd.GetHostname().GetName())}
	case *commandpb.Command_HostnameRedirect:
		return &commandpb.Rows{Hostname: tx.Hostname(kind.HostnameRedirect.GetHostname().GetName())}
	case *commandpb.Command_PathAdd:
		return &commandpb.Rows{Hostname: pathEntry(tx.HostnameOf(kind.PathAdd.GetHost()), kind.PathAdd.GetPath())}
	case *commandpb.Command_DatabaseRequest:
		return &commandpb.Rows{DatabaseBackups: tx.Database(kind.DatabaseRequest.GetId()).GetBackups()}
	case *commandpb.Command_ScheduleStart:
		return &commandpb.Rows{ScheduleRun: tx.ScheduleRun(kind.ScheduleStart.GetId())}
	case *commandpb.Command_NotifyAdd:
		return &commandpb.Rows{NotifyTarget: tx.NotifyTarget(kind.NotifyAdd.GetTarget().GetId())}
	case *commandpb.Command_UrlSettingsSet:
		return &commandpb.Rows{UrlSettings: tx.URLSettings()}
	case *commandpb.Command_MachineSettingsSet, *commandpb.Command_MachineLabel:
		return &commandpb.Rows{MachineSettings: tx.MachineSettings()}
	case *commandpb.Command_PatchStart, *commandpb.Command_PatchCancel:
		return &commandpb.Rows{PatchRound: tx.PatchRound()}
	case *commandpb.Command_MachineRegister:
		return &commandpb.Rows{Machine: tx.Machine(kind.MachineRegister.GetMachine().GetName())}
	case *commandpb.Command_MachineDrain:
		return &commandpb.Rows{Machine: tx.Machine(kind.MachineDrain.GetName())}
	case *commandpb.Command_MachineResume:
		return &commandpb.Rows{Machine: tx.Machine(kind.MachineResume.GetName())}
	}
	return copiesRows(tx, kind)
}

// variablesOf returns the variables that the changes have set, without their
// values.
func variablesOf(tx *state.Tx, changes []*configpb.Change) []*configpb.Variable {
	list := make([]*configpb.Variable, 0, len(changes))
	for _, change := range changes {
		v := tx.Variable(change.GetScope(), change.GetName())
		if v == nil {
			continue
		}
		list = append(list, &configpb.Variable{
			Scope:     v.GetScope(),
			Name:      v.GetName(),
			Version:   v.GetVersion(),
			UpdatedAt: v.GetUpdatedAt(),
			File:      v.GetFile(),
			Previews:  v.GetPreviews(),
			Actor:     v.GetActor(),
		})
	}
	return list
}

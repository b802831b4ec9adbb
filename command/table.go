package command

import (
	"context"
	"slices"
	"strings"

	"waypoint/command/cli"
	"waypoint/command/daemon"
	"waypoint/command/machine"
	"waypoint/command/operator"
)

// The headings under which "waypoint help all" lists commands.
const (
	headingStart   = "Getting started"
	headingDeploy  = "Build and deploy"
	headingRunning = "Running apps"
	headingRecords = "Records"
	headingCluster = "Cluster"
	headingByHand  = "By hand, without the machine commands"
)

// commands returns the table of all commands.
func commands() cli.Table {
	table := slices.Concat(startCommands(), deployCommands(), appCommands(), recordCommands(), clusterCommands())
	foreign := foreignNames()
	topics := commandTopics()
	for i, e := range table {
		table[i].Aliases = append(e.Aliases, synonyms(e.Name)...)
		table[i].SuggestFor = foreign[e.Name]
		table[i].Topic = topics[e.Name]
	}
	return table
}

// Names returns the names of all commands that do something, so not those of groups such as "config".
func Names() []string {
	var names []string
	for _, e := range commands() {
		if e.New().Args != cli.GroupArgs {
			names = append(names, e.Name)
		}
	}
	return names
}

// synonyms returns the words that stand for the verb of a command. "destroy" has none, because it deletes data.
func synonyms(name string) []string {
	switch {
	case name == "exec list": // "waypoint exec ls" runs the program ls.
	case name == "volume list": // "waypoint volume ls" also lists files.
	case strings.HasSuffix(name, " list"):
		return []string{"ls"}
	case strings.HasSuffix(name, " remove"):
		return []string{"delete", "rm"}
	case strings.HasSuffix(name, " delete"):
		return []string{"remove", "rm"}
	}
	return nil
}

func startCommands() cli.Table {
	return cli.Table{
		group(headingStart, "machine", "Set up and manage the machines", "waypoint machine list"),
		{Name: "machine init", New: machine.InitCommand},
		{Name: "machine add", New: machine.AddCommand},
		{Name: "machine list", New: machine.ListCommand, Aliases: []string{"status"}},
		{Name: "machine check", New: machine.CheckCommand},
		{Name: "machine ssh", New: machine.SSHCommand},
		{Name: "machine label", New: machine.LabelCommand},
		{Name: "machine drain", New: machine.DrainCommand},
		{Name: "machine resume", New: machine.ResumeCommand},
		{Name: "machine reboot", New: machine.RebootCommand},
		{Name: "machine patch", New: machine.PatchCommand},
		{Name: "machine upgrade", New: machine.UpgradeCommand},
		{Name: "machine replace", New: withJobs(machine.ReplaceCommand)},
		{Name: "machine remove", New: withJobs(machine.RemoveCommand)},
		{Name: "machine uninstall", New: machine.UninstallCommand},
		{Name: "machine recover", New: withJobs(machine.RecoverCommand)},
		{Name: "machine agent", New: daemon.MachineAgentCommand},
		{Name: "machine probe", New: machine.ProbeCommand, Hidden: true},
		{Name: "machine settings", New: machine.SettingsCommand},
		{Name: "login", Heading: headingStart, New: loginCommand},
		{Name: "init", Heading: headingStart, New: initCommand},
		{Name: "import", Heading: headingStart, New: importCommand},
		{Name: "help", Heading: headingStart, New: helpCommand},
		group(headingStart, "context", "Manage saved cluster connections", "waypoint context list"),
		{Name: "context list", New: contextListCommand},
		{Name: "context use", New: contextUseCommand},
		{Name: "context create", New: contextCreateCommand},
		{Name: "context delete", New: contextDeleteCommand},
		{Name: "context inspect", New: contextInspectCommand},
	}
}

func deployCommands() cli.Table {
	return cli.Table{
		{Name: "up", Heading: headingDeploy, New: upCommand},
		{Name: "build", Heading: headingDeploy, New: buildCommand},
		{Name: "build list", New: buildListCommand},
		{Name: "deploy", Heading: headingDeploy, New: deployCommand},
		{Name: "release", Heading: headingDeploy, New: releaseCommand},
		{Name: "release list", New: releaseListCommand},
		{Name: "rollback", Heading: headingDeploy, New: rollbackCommand},
		{Name: "restore", Heading: headingDeploy, New: restoreCommand, Replaces: withdrawnRestores()},
		{Name: "outdated", Heading: headingDeploy, New: outdatedCommand},
		{Name: "update", Heading: headingDeploy, New: updateCommand},
		{Name: "run", Heading: headingDeploy, New: runCommand},
		{Name: "destroy", Heading: headingDeploy, New: destroyCommand},
		group(headingDeploy, "preview", "Manage the previews of pull requests", "waypoint preview list"),
		{Name: "preview list", New: previewListCommand},
		{Name: "preview up", New: previewUpCommand},
		{Name: "preview destroy", New: previewDestroyCommand},
		group(headingDeploy, "workspace", "List, fork and destroy workspaces", "waypoint workspace list"),
		{Name: "workspace list", New: workspaceListCommand},
		{Name: "workspace fork", New: workspaceForkCommand},
		{Name: "workspace refresh", New: workspaceRefreshCommand},
		{Name: "workspace access", New: workspaceAccessCommand},
		{Name: "workspace destroy", New: workspaceDestroyCommand},
	}
}

func appCommands() cli.Table {
	return cli.Table{
		{Name: "status", Heading: headingRunning, New: statusCommand},
		{Name: "top", Heading: headingRunning, New: topCommand},
		{Name: "restart", Heading: headingRunning, New: restartCommand},
		{Name: "scale", Heading: headingRunning, New: scaleCommand},
		{Name: "logs", Heading: headingRunning, New: logsCommand},
		{Name: "exec", Heading: headingRunning, New: execCommand},
		{Name: "exec list", New: execListCommand},
		{Name: "port-forward", Heading: headingRunning, New: portForwardCommand},
		{Name: "open", Heading: headingRunning, New: openCommand},
		{Name: "ui", Heading: headingRunning, New: uiCommand},
		group(headingRunning, "database", "Manage the project's databases", "waypoint database status"),
		{Name: "database status", New: databaseStatusCommand, Aliases: []string{"list", "ls"}},
		{Name: "database connect", New: databaseConnectCommand},
		{Name: "database backup", New: databaseBackupCommand},
		{Name: "database replace", New: databaseReplaceCommand},
		{Name: "database upgrade", New: databaseUpgradeCommand},
		{Name: "database repair", New: databaseRepairCommand},
		{Name: "database switchover", New: databaseSwitchoverCommand},
		{Name: "database import", New: databaseImportCommand},
		{Name: "database export", New: databaseExportCommand},
		{Name: "database destroy", New: databaseDestroyCommand},
		group(headingRunning, "hostname", "Manage the hostnames of apps", "waypoint hostname list"),
		{Name: "hostname add", New: hostnameAddCommand},
		{Name: "hostname delete", New: hostnameDeleteCommand},
		{Name: "hostname list", New: hostnameListCommand},
		group(headingRunning, "port", "List and open the TCP and UDP ports of apps", "waypoint port list"),
		{Name: "port list", New: portListCommand},
		{Name: "port open", New: portOpenCommand},
		{Name: "port close", New: portCloseCommand},
		group(headingRunning, "maintenance", "Switch an app's maintenance page on or off", "waypoint maintenance on"),
		{Name: "maintenance off", New: maintenanceOffCommand},
		{Name: "maintenance on", New: maintenanceOnCommand},
		group(headingRunning, "config", "Manage configuration variables", "waypoint config set GREETING=hello"),
		{Name: "config set", New: configSetCommand},
		{Name: "config get", New: configGetCommand},
		{Name: "config delete", New: configDeleteCommand},
		{Name: "config history", New: configHistoryCommand},
		{Name: "config revert", New: configRevertCommand},
		{Name: "config erase", New: configEraseCommand},
		{Name: "config policy", New: configPolicyCommand},
		group(headingRunning, "secret", "Read and renew generated secrets", "waypoint secret list"),
		{Name: "secret list", New: secretListCommand},
		{Name: "secret get", New: secretGetCommand},
		{Name: "secret renew", New: secretRenewCommand},
		{Name: "secret rename", New: secretRenameCommand},
		{Name: "secret delete", New: secretDeleteCommand},
		group(headingRunning, "schedule", "List and run the scheduled commands of apps", "waypoint schedule list"),
		{Name: "schedule list", New: scheduleListCommand},
		{Name: "schedule run", New: scheduleRunCommand},
		{Name: "schedule history", New: scheduleHistoryCommand},
		{Name: "schedule logs", New: scheduleLogsCommand},
		{Name: "schedule stop", New: scheduleStopCommand},
		group(headingRunning, "volume", "List and move volumes, and copy their files", "waypoint volume list"),
		{Name: "volume list", New: volumeListCommand},
		{Name: "volume ls", New: volumeLsCommand},
		{Name: "volume cp", New: volumeCpCommand},
		{Name: "volume move", New: volumeMoveCommand},
		{Name: "volume snapshots", New: volumeSnapshotsCommand},
		{Name: "volume delete-snapshot", New: volumeDeleteSnapshotCommand},
		{Name: "volume create", New: volumeCreateCommand},
		{Name: "volume backup", New: volumeBackupCommand},
		{Name: "volume password", New: volumePasswordCommand},
		{Name: "volume remove", New: volumeRemoveCommand},
	}
}

func recordCommands() cli.Table {
	return cli.Table{
		group(headingRecords, "project", "Manage projects and their apps", "waypoint project list"),
		{Name: "project list", New: projectListCommand},
		{Name: "project inspect", New: projectInspectCommand},
		{Name: "project apply", New: projectApplyCommand},
		{Name: "project check", New: projectCheckCommand},
		{Name: "project file", New: projectFileCommand},
		{Name: "project allow", New: projectAllowCommand},
		{Name: "project deny", New: projectDenyCommand},
		{Name: "project destroy", New: projectDestroyCommand},
		group(headingRecords, "deployment", "List and compare deployments", "waypoint deployment list"),
		{Name: "deployment list", New: deploymentListCommand},
		{Name: "deployment diff", New: deploymentDiffCommand},
		group(headingRecords, "instance", "List running instances", "waypoint instance list"),
		{Name: "instance list", New: instanceListCommand},
		group(headingRecords, "job", "Inspect, watch and cancel jobs", "waypoint job list"),
		{Name: "job list", New: jobListCommand},
		{Name: "job inspect", New: jobInspectCommand},
		{Name: "job watch", New: jobWatchCommand},
		{Name: "job cancel", New: jobCancelCommand},
	}
}

func clusterCommands() cli.Table {
	return cli.Table{
		group(headingCluster, "server", "Run and add server nodes", "waypoint server run -bootstrap -data-dir=n1"),
		{Name: "server run", New: daemon.ServerRunCommand},
		{Name: "server validate-config", New: daemon.ServerValidateConfigCommand},
		{Name: "server join-token", New: daemon.ServerJoinTokenCommand},
		{Name: "server migrate-log", New: daemon.ServerMigrateLogCommand},
		group(headingCluster, "runner", "Run and list runners, which execute jobs", "waypoint runner list"),
		{Name: "runner agent", New: daemon.RunnerAgentCommand},
		{Name: "runner validate-config", New: daemon.RunnerValidateConfigCommand},
		{Name: "runner list", New: runnerListCommand},
		group(headingCluster, "backup", "Make, list and test backups", "waypoint backup setup s3://acme/waypoint"),
		{Name: "backup setup", New: operator.BackupSetupCommand},
		{Name: "backup status", New: backupStatusCommand},
		{Name: "backup now", New: backupNowCommand},
		{Name: "backup test", New: backupTestCommand},
		{Name: "backup forget", New: backupForgetCommand},
		{Name: "backup trash", New: backupTrashCommand},
		{Name: "backup undelete", New: backupUndeleteCommand},
		{Name: "backup list", New: backupListCommand},
		{Name: "backup password", New: operator.BackupPasswordCommand},
		group(headingCluster, "notify", "Get notified of problems by chat, email or webhook", "waypoint notify list"),
		{Name: "notify add", New: notifyAddCommand},
		{Name: "notify list", New: notifyListCommand},
		{Name: "notify test", New: notifyTestCommand},
		{Name: "notify remove", New: notifyRemoveCommand},
		group(headingCluster, "operator", "Tools for cluster operators", "waypoint operator members"),
		{Name: "operator members", New: operator.MembersCommand},
		{Name: "operator debug", New: operator.DebugCommand},
		group("", "operator raft", "Inspect and change the Raft configuration", "waypoint operator raft list-peers"),
		{Name: "operator raft list-peers", New: operator.RaftListPeersCommand},
		{Name: "operator raft remove-peer", New: operator.RaftRemovePeerCommand},
		{Name: "operator raft transfer-leader", New: operator.RaftTransferLeaderCommand},
		group("", "operator clock", "Correct the cluster's time", "waypoint operator clock accept"),
		{Name: "operator clock accept", New: operator.ClockAcceptCommand},
		group("", "operator ca", "Replace the certificate authority of the cluster", "waypoint operator ca list"),
		{Name: "operator ca list", New: operator.CAListCommand},
		{Name: "operator ca rotate", New: operator.CARotateCommand},
		group("", "operator keyring", "Manage the keys that encrypt the secrets of the cluster",
			"waypoint operator keyring list -data-dir=n1"),
		{Name: "operator keyring list", New: operator.KeyringListCommand},
		{Name: "operator keyring rotate", New: operator.KeyringRotateCommand},
		{Name: "operator keyring export", New: operator.KeyringExportCommand},
		{Name: "operator keyring import", New: operator.KeyringImportCommand},
		group("", "operator snapshot", "Save, check and restore the cluster's state",
			"waypoint operator snapshot save waypoint.snapshot"),
		{Name: "operator snapshot save", New: operator.SnapshotSaveCommand},
		{Name: "operator snapshot inspect", New: operator.SnapshotInspectCommand},
		{Name: "operator snapshot verify", New: operator.SnapshotVerifyCommand},
		{Name: "operator snapshot restore", New: operator.SnapshotRestoreCommand},
		{Name: "operator sso", New: operator.SSOCommand},
		group("", "operator token", "Recover access from a node's host",
			"waypoint operator token recover -data-dir=n1"),
		{Name: "operator token recover", New: operator.TokenRecoverCommand},
		{Name: "operator url", New: operator.URLCommand},
		{Name: "operator url check", New: operator.URLCheckCommand},
		group("", "operator certificate", "Manage the certificates of URLs", "waypoint operator certificate list"),
		{Name: "operator certificate add", New: operator.CertificateAddCommand},
		{Name: "operator certificate delete", New: operator.CertificateDeleteCommand},
		{Name: "operator certificate list", New: operator.CertificateListCommand},
		group("", "operator upgrade", "Prepare and perform upgrades of the servers", "waypoint operator upgrade check"),
		{Name: "operator upgrade check", New: operator.UpgradeCheckCommand},
		{Name: "operator upgrade finalize", New: operator.UpgradeFinalizeCommand},
		{Name: "operator upgrade hold", New: operator.UpgradeHoldCommand},
		{Name: "operator upgrade plan", New: operator.UpgradePlanCommand},
		group(headingCluster, "token", "Manage tokens for users and runners", "waypoint token list"),
		{Name: "token create", New: operator.TokenCreateCommand},
		{Name: "token invite", New: operator.TokenInviteCommand},
		{Name: "token list", New: operator.TokenListCommand},
		{Name: "token revoke", New: operator.TokenRevokeCommand},
		{Name: "version", Heading: headingCluster, New: versionCommand},

		{Name: "runner remove", Heading: headingByHand, New: runnerRemoveCommand},
		{Name: "server recover", Heading: headingByHand, New: daemon.ServerRecoverCommand},
		{Name: "operator upgrade drain", Heading: headingByHand, New: operator.UpgradeDrainCommand},
	}
}

// group returns the entry of a command that only has subcommands.
func group(heading, name, synopsis, example string) cli.Entry {
	newCommand := func() *cli.Command {
		return &cli.Command{
			Synopsis: synopsis,
			Args:     cli.GroupArgs,
			Examples: example,
			Flags:    cli.NewFlags(),
			Run: func(context.Context, *cli.Env, []string) error {
				return cli.Usagef("%s needs a subcommand: %s", name, strings.Join(commands().Subcommands(name), ", "))
			},
		}
	}
	return cli.Entry{Name: name, Heading: heading, New: newCommand}
}

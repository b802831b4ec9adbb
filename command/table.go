package command

import (
	"context"
	"slices"
	"strings"
)

// entry is one command in the table.
type entry struct {
	name  string
	group string // heading in the overview; empty: not listed there
	build func() *Command
}

const (
	groupStart   = "Getting started"
	groupDeploy  = "Build and deploy"
	groupRunning = "Running apps"
	groupRecords = "Records"
	groupCluster = "Cluster"
)

// commands returns the table of all commands.
func commands() []entry { return slices.Concat(appCommands(), recordCommands(), clusterCommands()) }

func appCommands() []entry {
	return []entry{
		{"login", groupStart, loginCommand},
		{"init", groupStart, initCommand},
		{"help", groupStart, helpCommand},
		{"context", groupStart, group("context", "Manage saved cluster connections", "waypoint context list")},
		{"context list", "", contextListCommand},
		{"context use", "", contextUseCommand},
		{"context create", "", contextCreateCommand},
		{"context delete", "", contextDeleteCommand},
		{"context inspect", "", contextInspectCommand},

		{"up", groupDeploy, upCommand},
		{"build", groupDeploy, buildCommand},
		{"build list", "", buildListCommand},
		{"deploy", groupDeploy, deployCommand},
		{"release", groupDeploy, releaseCommand},
		{"release list", "", releaseListCommand},
		{"rollback", groupDeploy, rollbackCommand},
		{"run", groupDeploy, runCommand},
		{"destroy", groupDeploy, destroyCommand},

		{"status", groupRunning, statusCommand},
		{"top", groupRunning, topCommand},
		{"restart", groupRunning, restartCommand},
		{"scale", groupRunning, scaleCommand},
		{"logs", groupRunning, logsCommand},
		{"exec", groupRunning, execCommand},
		{"exec list", "", execListCommand},
		{"port-forward", groupRunning, portForwardCommand},
		{"open", groupRunning, openCommand},
		{"ui", groupRunning, uiCommand},
		{"database", groupRunning, group("database", "Look after the project's databases", "waypoint database status")},
		{"database status", "", databaseStatusCommand},
		{"database connect", "", databaseConnectCommand},
		{"database backup", "", databaseBackupCommand},
		{"database restore", "", databaseRestoreCommand},
		{"database replace", "", databaseReplaceCommand},
		{"database switchover", "", databaseSwitchoverCommand},
		{"database import", "", databaseImportCommand},
		{"database destroy", "", databaseDestroyCommand},
		{"hostname", groupRunning, group("hostname", "Manage the hostnames of apps", "waypoint hostname list")},
		{"hostname add", "", hostnameAddCommand},
		{"hostname delete", "", hostnameDeleteCommand},
		{"hostname list", "", hostnameListCommand},
		{"maintenance", groupRunning, group("maintenance", "Switch an app's maintenance page on or off", "waypoint maintenance on")},
		{"maintenance off", "", maintenanceOffCommand},
		{"maintenance on", "", maintenanceOnCommand},
		{"config", groupRunning, group("config", "Manage configuration variables", "waypoint config set GREETING=hello")},
		{"config set", "", configSetCommand},
		{"config get", "", configGetCommand},
		{"config delete", "", configDeleteCommand},
		{"config policy", "", configPolicyCommand},
		{"schedule", groupRunning, group("schedule", "List and run the scheduled commands of apps", "waypoint schedule list")},
		{"schedule list", "", scheduleListCommand},
		{"schedule run", "", scheduleRunCommand},
		{"schedule history", "", scheduleHistoryCommand},
		{"schedule logs", "", scheduleLogsCommand},
		{"schedule stop", "", scheduleStopCommand},
		{"volume", groupRunning, group("volume", "List, back up and restore volumes", "waypoint volume list")},
		{"volume list", "", volumeListCommand},
		{"volume backup", "", volumeBackupCommand},
		{"volume restore", "", volumeRestoreCommand},
		{"volume password", "", volumePasswordCommand},
	}
}

func recordCommands() []entry {
	return []entry{
		{"project", groupRecords, group("project", "Manage projects and their apps", "waypoint project list")},
		{"project list", "", projectListCommand},
		{"project inspect", "", projectInspectCommand},
		{"project apply", "", projectApplyCommand},
		{"project destroy", "", projectDestroyCommand},
		{"workspace", groupRecords, group("workspace", "List workspaces", "waypoint workspace list")},
		{"workspace list", "", workspaceListCommand},
		{"deployment", groupRecords, group("deployment", "List and compare deployments", "waypoint deployment list")},
		{"deployment list", "", deploymentListCommand},
		{"deployment diff", "", deploymentDiffCommand},
		{"instance", groupRecords, group("instance", "List running instances", "waypoint instance list")},
		{"instance list", "", instanceListCommand},
		{"job", groupRecords, group("job", "Inspect, watch and cancel jobs", "waypoint job list")},
		{"job list", "", jobListCommand},
		{"job inspect", "", jobInspectCommand},
		{"job watch", "", jobWatchCommand},
		{"job cancel", "", jobCancelCommand},
	}
}

func clusterCommands() []entry {
	return []entry{
		{"server", groupCluster, group("server", "Run and add server nodes", "waypoint server run -bootstrap -data-dir=n1")},
		{"server run", "", serverRunCommand},
		{"server validate-config", "", serverValidateConfigCommand},
		{"server join-token", "", serverJoinTokenCommand},
		{"server migrate-log", "", serverMigrateLogCommand},
		{"server recover", "", serverRecoverCommand},
		{"runner", groupCluster, group("runner", "Run and list runners, which execute jobs", "waypoint runner list")},
		{"runner agent", "", runnerAgentCommand},
		{"runner validate-config", "", runnerValidateConfigCommand},
		{"runner list", "", runnerListCommand},
		{"runner remove", "", runnerRemoveCommand},
		{"notify", groupCluster, group("notify", "Be told of problems in a chat, by email or a webhook", "waypoint notify list")},
		{"notify add", "", notifyAddCommand},
		{"notify list", "", notifyListCommand},
		{"notify test", "", notifyTestCommand},
		{"notify remove", "", notifyRemoveCommand},
		{"operator", groupCluster, group("operator", "Tools for cluster operators", "waypoint operator members")},
		{"operator members", "", operatorMembersCommand},
		{"operator raft", "", group("operator raft", "Inspect and change the Raft configuration", "waypoint operator raft list-peers")},
		{"operator raft list-peers", "", operatorRaftListPeersCommand},
		{"operator raft remove-peer", "", operatorRaftRemovePeerCommand},
		{"operator raft transfer-leader", "", operatorRaftTransferLeaderCommand},
		{"operator clock", "", group("operator clock", "Correct the cluster's time", "waypoint operator clock accept")},
		{"operator clock accept", "", operatorClockAcceptCommand},
		{"operator ca", "", group("operator ca", "Replace the certificate authority of the cluster", "waypoint operator ca list")},
		{"operator ca list", "", authorityListCommand},
		{"operator ca rotate", "", authorityRotateCommand},
		{"operator keyring", "", group("operator keyring", "Manage the keys that encrypt the secrets of the cluster", "waypoint operator keyring list -data-dir=n1")},
		{"operator keyring list", "", keyringListCommand},
		{"operator keyring rotate", "", keyringRotateCommand},
		{"operator keyring export", "", keyringExportCommand},
		{"operator keyring import", "", keyringImportCommand},
		{"operator snapshot", "", group("operator snapshot", "Save, check and restore snapshots of the cluster", "waypoint operator snapshot save waypoint.snapshot")},
		{"operator snapshot save", "", operatorSnapshotSaveCommand},
		{"operator snapshot inspect", "", operatorSnapshotInspectCommand},
		{"operator snapshot verify", "", operatorSnapshotVerifyCommand},
		{"operator snapshot restore", "", operatorSnapshotRestoreCommand},
		{"operator sso", "", operatorSSOCommand},
		{"operator token", "", group("operator token", "Recover access from a node's host", "waypoint operator token recover -data-dir=n1")},
		{"operator token recover", "", operatorTokenRecoverCommand},
		{"operator url", "", operatorURLCommand},
		{"operator url check", "", operatorURLCheckCommand},
		{"operator certificate", "", group("operator certificate", "Manage the certificates of URLs", "waypoint operator certificate list")},
		{"operator certificate add", "", operatorCertificateAddCommand},
		{"operator certificate delete", "", operatorCertificateDeleteCommand},
		{"operator certificate list", "", operatorCertificateListCommand},
		{"operator upgrade", "", group("operator upgrade", "Prepare and perform upgrades of the servers", "waypoint operator upgrade check")},
		{"operator upgrade check", "", upgradeCheckCommand},
		{"operator upgrade plan", "", upgradePlanCommand},
		{"operator upgrade drain", "", upgradeDrainCommand},
		{"token", groupCluster, group("token", "Manage tokens for users and runners", "waypoint token list")},
		{"token create", "", tokenCreateCommand},
		{"token list", "", tokenListCommand},
		{"token revoke", "", tokenRevokeCommand},
		{"version", groupCluster, versionCommand},
	}
}

const groupArgs = "COMMAND"

// group returns a command that only has subcommands.
func group(name, synopsis, example string) func() *Command {
	return func() *Command {
		return &Command{
			Synopsis: synopsis,
			Args:     groupArgs,
			Examples: example,
			Flags:    newFlags(),
			Run: func(context.Context, *Env, []string) error {
				return usagef("%s needs a subcommand: %s", name, strings.Join(subcommands(name), ", "))
			},
		}
	}
}

// subcommands returns the names of the commands directly below a group.
func subcommands(name string) []string {
	var members []string
	for _, e := range commands() {
		member, ok := strings.CutPrefix(e.name, name+" ")
		if ok && !strings.Contains(member, " ") {
			members = append(members, member)
		}
	}
	return members
}

package problems

import "waypoint/api/deploymentpb"

// The actions that problems advise.
const (
	inspect           = deploymentpb.Advice_ACTION_INSPECT
	showLogs          = deploymentpb.Advice_ACTION_SHOW_LOGS
	openShell         = deploymentpb.Advice_ACTION_OPEN_SHELL
	endMaintenance    = deploymentpb.Advice_ACTION_END_MAINTENANCE
	editSource        = deploymentpb.Advice_ACTION_EDIT_SOURCE
	deploy            = deploymentpb.Advice_ACTION_DEPLOY
	updateImages      = deploymentpb.Advice_ACTION_UPDATE_IMAGES
	followVersions    = deploymentpb.Advice_ACTION_FOLLOW_VERSIONS
	abandonJob        = deploymentpb.Advice_ACTION_ABANDON_JOB
	confineProject    = deploymentpb.Advice_ACTION_CONFINE_PROJECT
	moveVolume        = deploymentpb.Advice_ACTION_MOVE_VOLUME
	restoreVolume     = deploymentpb.Advice_ACTION_RESTORE_VOLUME
	showBackups       = deploymentpb.Advice_ACTION_SHOW_BACKUPS
	testRestore       = deploymentpb.Advice_ACTION_TEST_RESTORE
	setBucket         = deploymentpb.Advice_ACTION_SET_BUCKET
	clearMark         = deploymentpb.Advice_ACTION_CLEAR_MARK
	setDomain         = deploymentpb.Advice_ACTION_SET_DOMAIN
	showDomains       = deploymentpb.Advice_ACTION_SHOW_DOMAINS
	addCertificate    = deploymentpb.Advice_ACTION_ADD_CERTIFICATE
	replaceAuthority  = deploymentpb.Advice_ACTION_REPLACE_AUTHORITY
	createUserToken   = deploymentpb.Advice_ACTION_CREATE_USER_TOKEN
	createRunnerToken = deploymentpb.Advice_ACTION_CREATE_RUNNER_TOKEN
	addTarget         = deploymentpb.Advice_ACTION_ADD_TARGET
	patch             = deploymentpb.Advice_ACTION_PATCH
	cancelPatch       = deploymentpb.Advice_ACTION_CANCEL_PATCH
	setPatchWindow    = deploymentpb.Advice_ACTION_SET_PATCH_WINDOW
	rebootMachine     = deploymentpb.Advice_ACTION_REBOOT_MACHINE
	resumeServer      = deploymentpb.Advice_ACTION_RESUME_SERVER
	acceptClock       = deploymentpb.Advice_ACTION_ACCEPT_CLOCK
	finalizeUpgrade   = deploymentpb.Advice_ACTION_FINALIZE_UPGRADE
)

// Commands that several problems advise.
const (
	diskUsageCommand     = "df -h; sudo docker system df"
	serverLogCommand     = "sudo journalctl -u waypoint-server -n 50"
	serverConfigCommand  = "sudoedit /etc/waypoint/server.hcl && sudo systemctl restart waypoint-server"
	machineStatusCommand = "sudo systemctl status waypoint-machine"
)

type action = deploymentpb.Advice_Action

// advice builds a deploymentpb.Advice. Its zero value means that only the remedy says what to do.
type advice struct {
	actions                []action
	subject                *deploymentpb.Subject
	note, command, machine string
	keepsRemedy            bool
}

// advise returns the advice to take actions. Unless it gets a note, they replace the text of the remedy.
func advise(actions ...action) advice { return advice{actions: actions} }

func adviseMakingRoom(machine string) advice {
	return advise().withNote("Free some disk space, or enlarge the disk.").withCommand(machine, diskUsageCommand)
}

// about names the subject of the actions, if that is not the subject of the problem.
func (a advice) about(subject *deploymentpb.Subject) advice {
	a.subject = subject
	return a
}

// withNote adds the part of the remedy that no action expresses.
func (a advice) withNote(note string) advice {
	a.note = note
	return a
}

// withRemedy makes the whole remedy the note.
func (a advice) withRemedy() advice {
	a.keepsRemedy = true
	return a
}

// withCommand adds a command for a shell on a machine or, if machine is empty, on an admin's computer.
func (a advice) withCommand(machine, command string) advice {
	a.machine = machine
	a.command = command
	return a
}

// message returns nil if the advice has neither an action nor a command.
func (a advice) message(remedy string) *deploymentpb.Advice {
	if len(a.actions) == 0 && a.command == "" {
		return nil
	}
	if a.keepsRemedy {
		a.note = remedy
	}
	return &deploymentpb.Advice{
		Actions: a.actions, Subject: a.subject, Note: a.note, Command: a.command, Machine: a.machine,
	}
}

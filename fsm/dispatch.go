package fsm

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/protocol"
)

// kind describes a command kind to the state machine.
type kind struct {
	name       protoreflect.Name // the name of the command's field in Command
	introduced uint32            // node protocol version
	about      func(*op, proto.Message) ([]subject, error)
	run        func(*op, proto.Message) (*commandpb.Result, error)
}

type kinds map[protoreflect.FieldNumber]kind

// allKinds lists all commands. Each has the version of the node protocol that introduced it, the function
// that applies it, and the function that returns its subjects for the check of the caller's rights.
func allKinds() kinds {
	k := kinds{}
	addClusterKinds(k)
	addAppKinds(k)
	addJobKinds(k)
	addPreviewKinds(k)
	addHostnameKinds(k)
	addDataKinds(k)
	addNotifyKinds(k)
	addMachineKinds(k)
	addCopiesKinds(k)
	return k
}

func addClusterKinds(k kinds) {
	add(k, 1, bootstrap, aboutCluster)
	add(k, 1, noop, aboutCluster)
	add(k, 1, nodeUpsert, aboutCluster)
	add(k, 1, nodeRemove, aboutCluster)
	add(k, 1, nodeVersionRaise, aboutCluster)
	add(k, 1, nodeLost, aboutCluster)
	add(k, 1, nodeDrain, aboutCluster)
	add(k, nodeVersion4, nodeURLReport, aboutCluster)
	add(k, 1, recoverCluster, aboutCluster)
	add(k, nodeVersion2, restore, aboutCluster)
	add(k, nodeVersion6, manifestReport, aboutCluster)
	add(k, nodeVersion6, restoreEnd, aboutCluster)
	add(k, nodeVersion2, secretReplace, aboutCluster)
	add(k, nodeVersion2, rootKeyReplace, aboutCluster)
	add(k, nodeVersion2, reseal, aboutCluster)
	add(k, nodeVersion2, authorityReplace, aboutCluster)
	add(k, nodeVersion2, authorityStep, aboutCluster)
	add(k, 1, tokenCreate, aboutToken)
	add(k, 1, tokenRevoke, aboutToken)
	add(k, 1, joinTokenUse, aboutToken)
	add(k, nodeVersion4, ssoSet, aboutCluster)
	add(k, nodeVersion4, ssoLogin, aboutCluster)
	add(k, nodeVersion8, passkeyAdd, aboutToken)
	add(k, nodeVersion8, passkeyRemove, aboutToken)
	add(k, nodeVersion8, passkeyLogin, aboutCluster)
	add(k, nodeVersion8, invitationAccept, aboutCluster)
}

func addAppKinds(k kinds) {
	add(k, 1, projectApply, aboutApps)
	add(k, 1, projectDestroy, aboutProject)
	add(k, nodeVersion5, projectAllow, aboutCluster)
	add(k, nodeVersion4, appDestroy, aboutAppOfProject)
	add(k, nodeVersion5, secretsUpdate, aboutSecretsUpdate)
	add(k, nodeVersion5, secretsChange, aboutSecretsChange)
	add(k, nodeVersion5, forkBegin, aboutCallingJob)
	add(k, nodeVersion5, forkCopy, aboutCallingJob)
	add(k, nodeVersion5, forkFinish, aboutCallingJob)
	add(k, nodeVersion6, restoreAdvance, aboutCallingJob)
	add(k, nodeVersion5, workspaceForget, aboutCallingJob)
	add(k, 1, sourceReport, aboutCluster)
	add(k, 1, sourceAsk, aboutSource)
	add(k, 1, configSet, aboutVariables)
	add(k, 1, configPolicySet, aboutPolicy)
	add(k, nodeVersion8, configRevert, aboutRevert)
	add(k, nodeVersion8, configErase, aboutCluster)
	add(k, 1, buildCreate, aboutNewBuild)
	add(k, 1, buildFinish, aboutBuild)
	add(k, 1, deploymentCreate, aboutNewDeployment)
	add(k, nodeVersion7, deploymentStart, aboutDeployment)
	add(k, nodeVersion7, deploymentReach, aboutDeployment)
	add(k, 1, deploymentFinish, aboutDeployment)
	add(k, 1, deploymentDestroy, aboutDeployment)
	add(k, 1, deploymentRestart, aboutDeployment)
	add(k, nodeVersion8, consoleLease, aboutDeployment)
	add(k, 1, deploymentScale, aboutDeployment)
	add(k, nodeVersion6, recipePut, aboutDeployment)
	add(k, nodeVersion5, deploymentsSleep, aboutCluster)
	add(k, nodeVersion5, deploymentsWake, aboutCluster)
	add(k, nodeVersion6, updateAdvance, aboutCallingJob)
	add(k, nodeVersion6, imagesReport, aboutCallingJob)
	add(k, nodeVersion6, imagesConfigure, aboutImagesConfigure)
	add(k, nodeVersion8, catalogChoose, aboutCluster)
	add(k, nodeVersion8, catalogReport, aboutRunners)
	add(k, 1, releaseCreate, aboutNewRelease)
	add(k, 1, releaseFinish, aboutRelease)
	add(k, 1, instanceAttach, aboutNewInstance)
	add(k, 1, instanceUpdate, aboutInstance)
	add(k, 1, restartGrant, aboutCluster)
	add(k, 1, execStart, aboutCluster)
	add(k, 1, execEnd, aboutCluster)
}

func addJobKinds(k kinds) {
	add(k, 1, runnerAttach, aboutRunners)
	add(k, 1, runnerDetach, aboutRunners)
	add(k, 1, swarmSet, aboutRunners)
	add(k, 1, jobSubmit, aboutNewJob)
	add(k, 1, jobAssign, aboutCluster)
	add(k, 1, jobStage, aboutRunners)
	add(k, 1, jobFinish, aboutRunners)
	add(k, 1, jobCancel, aboutJob)
	add(k, 1, jobExpire, aboutCluster)
	add(k, nodeVersion4, scheduleDue, aboutCluster)
	add(k, nodeVersion4, scheduleStart, aboutApp)
	add(k, nodeVersion4, scheduleStop, aboutApp)
	add(k, nodeVersion4, scheduleClaim, aboutCluster)
	add(k, nodeVersion4, scheduleReport, aboutCluster)
	add(k, 1, prune, aboutCluster)
}

func addPreviewKinds(k kinds) {
	add(k, nodeVersion5, previewConfigure, aboutPreviewSettings)
	add(k, nodeVersion5, previewOpen, aboutNewPreview)
	add(k, nodeVersion5, previewDestroy, aboutPreview)
	add(k, nodeVersion5, previewPrepared, aboutCallingJob)
	add(k, nodeVersion5, previewReport, aboutCluster)
	add(k, nodeVersion5, previewAdvance, aboutCluster)
}

func addHostnameKinds(k kinds) {
	add(k, 1, hostnameAdd, aboutNewHostname)
	add(k, 1, hostnameDelete, aboutHostname)
	add(k, nodeVersion8, hostnameCheck, aboutCluster)
	add(k, 1, urlSettingsSet, aboutCluster)
	add(k, 1, certificatePut, aboutCluster)
	add(k, 1, certificateDelete, aboutCluster)
	add(k, 1, challengeSet, aboutCluster)
	add(k, nodeVersion4, hostnameRedirect, aboutNewHostname)
	add(k, nodeVersion4, pathAdd, aboutApp)
	add(k, nodeVersion4, pathDelete, aboutPath)
	add(k, nodeVersion4, rulesSet, aboutApp)
	add(k, nodeVersion4, maintenanceSet, aboutApp)
	add(k, nodeVersion5, portRangesChange, aboutCluster)
	add(k, nodeVersion5, portsReport, aboutCluster)
	add(k, nodeVersion5, labelsReserve, aboutApp)
}

func addDataKinds(k kinds) {
	add(k, nodeVersion4, volumeConfigure, aboutApp)
	add(k, nodeVersion4, volumeReport, aboutVolumeJob)
	add(k, nodeVersion5, volumeObserve, aboutObservation)
	add(k, nodeVersion5, volumeFork, aboutCallingJob)
	add(k, nodeVersion5, volumesDrop, aboutCallingJob)
	add(k, nodeVersion4, lockTxn, aboutToken)
	add(k, nodeVersion4, lockGrant, aboutToken)
	add(k, nodeVersion4, lockRevoke, aboutToken)
	add(k, nodeVersion4, lockExpire, aboutCluster)
	add(k, nodeVersion4, databaseApply, aboutNewDatabase)
	add(k, nodeVersion4, databaseDelete, aboutDatabase)
	add(k, nodeVersion4, databaseRequest, aboutDatabase)
	add(k, nodeVersion4, databaseReport, aboutCluster)
	add(k, nodeVersion4, databaseRelease, aboutRunners)
	add(k, nodeVersion5, databaseReplace, aboutDatabase)
}

func addNotifyKinds(k kinds) {
	add(k, nodeVersion4, notifyAdd, aboutNewTarget)
	add(k, nodeVersion4, notifyRemove, aboutTarget)
	add(k, nodeVersion4, notifyTest, aboutTarget)
	add(k, nodeVersion4, notifyAlerts, aboutCluster)
	add(k, nodeVersion4, notifyAttempt, aboutCluster)
	add(k, nodeVersion4, notifyReport, aboutCluster)
	add(k, nodeVersion5, postAttempt, aboutCluster)
	add(k, nodeVersion5, postReport, aboutCluster)
}

func addMachineKinds(k kinds) {
	add(k, nodeVersion5, machineSettingsSet, aboutCluster)
	add(k, nodeVersion5, machineRegister, aboutCluster)
	add(k, nodeVersion5, machineRemove, aboutCluster)
	add(k, nodeVersion5, machineReport, aboutMachine)
	add(k, nodeVersion5, machineDrain, aboutMachine)
	add(k, nodeVersion5, machineResume, aboutCluster)
	add(k, nodeVersion5, machineProgress, aboutCluster)
	add(k, nodeVersion5, machineLabel, aboutCluster)
	add(k, nodeVersion10, machineHealth, aboutCluster)
	add(k, nodeVersion6, patchStart, aboutCluster)
	add(k, nodeVersion6, patchCancel, aboutCluster)
	add(k, nodeVersion6, patchAdvance, aboutCluster)
	add(k, nodeVersion6, bucketSet, aboutCluster)
	add(k, nodeVersion7, bucketReport, aboutCluster)
	add(k, nodeVersion7, journalBase, aboutCluster)
	add(k, nodeVersion7, journalReport, aboutCluster)
	add(k, nodeVersion8, journalOutline, aboutCluster)
}

func addCopiesKinds(k kinds) {
	add(k, nodeVersion5, copiesProvide, aboutCallingJob)
	add(k, nodeVersion5, copiesReport, aboutMachine)
	add(k, nodeVersion5, copiesConfirmers, aboutMachine)
	add(k, nodeVersion5, copiesSnapshot, aboutCallingJob)
	add(k, nodeVersion5, copiesPlaced, aboutCallingJob)
	add(k, nodeVersion5, copiesMove, aboutMove)
	add(k, nodeVersion5, copiesRestore, aboutRestoredCopies)
	add(k, nodeVersion5, copiesRemove, aboutRemovedCopies)
	add(k, nodeVersion5, copiesAdvance, aboutCluster)
	add(k, nodeVersion6, copiesDeleteSnapshots, aboutDeletedSnapshots)
	add(k, nodeVersion6, checkpointRecord, aboutCallingJob)
	add(k, nodeVersion6, checkpointSaveVolume, aboutCallingJob)
	add(k, nodeVersion6, checkpointFinish, aboutCallingJob)
	add(k, nodeVersion6, checkpointsForget, aboutCluster)
	add(k, nodeVersion7, checkpointsAudit, aboutAudit)
	add(k, nodeVersion6, volumesLeaveOut, aboutCallingJob)
	add(k, nodeVersion6, restoreTestSet, aboutRestoreTestSet)
}

// add registers the functions for the kind of command whose message is of type M.
func add[M proto.Message](
	k kinds,
	introduced uint32,
	run func(*op, M) (*commandpb.Result, error),
	about func(*op, M) ([]subject, error),
) {
	var none M
	field := fieldOf(none.ProtoReflect().Descriptor().FullName())
	k[field.Number()] = kind{
		name:       field.Name(),
		introduced: introduced,
		about:      func(o *op, m proto.Message) ([]subject, error) { return about(o, m.(M)) },
		run:        func(o *op, m proto.Message) (*commandpb.Result, error) { return run(o, m.(M)) },
	}
}

func kindOneof() protoreflect.OneofDescriptor {
	return (*commandpb.Command)(nil).ProtoReflect().Descriptor().Oneofs().ByName("kind")
}

func fieldOf(message protoreflect.FullName) protoreflect.FieldDescriptor {
	fields := kindOneof().Fields()
	for i := range fields.Len() {
		if fields.Get(i).Message().FullName() == message {
			return fields.Get(i)
		}
	}
	panic(fmt.Sprintf("fsm: %s is no command kind", message))
}

// of returns a command's kind and content. A kind above the active version of
// the node protocol is refused. A kind unknown to this build is refused in the
// same way if it must be above the active version. Otherwise of panics, because
// this node's state would diverge from the others'.
func (k kinds) of(command *commandpb.Command, active uint32) (kind, proto.Message, error) {
	// A state without a cluster has no active version yet, and only Bootstrap
	// does anything in it.
	active = max(active, 1)
	m := command.ProtoReflect()
	field := m.WhichOneof(kindOneof())
	if field == nil && len(m.GetUnknown()) == 0 {
		return kind{}, nil, errs.New(errs.Invalid, "the command is empty")
	}
	if field == nil {
		if known := protocol.Current().GetNode().GetCurrent(); active > known {
			panic(fmt.Sprintf("the log holds a command that this build does not know: the cluster's active node "+
				"protocol is version %d, this build knows up to %d; run a newer build", active, known))
		}
		return kind{}, nil, tooNew(active)
	}
	found, ok := k[field.Number()]
	if !ok {
		panic(fmt.Sprintf("fsm: nothing handles %s", field.Name()))
	}
	if found.introduced > active {
		return kind{}, nil, tooNew(active)
	}
	return found, m.Get(field).Message().Interface(), nil
}

// Check returns an error for a command that must not be proposed. The error is of kind
//
//   - Unimplemented if some server may not know the command's kind yet,
//   - Unavailable if a user sends it before an upgrade that has skipped releases is complete,
//   - PermissionDenied if the command only belongs in the log of a stopped node,
//   - Exhausted if the command adds to a full state, or adds more than its token may.
//
// now is the cluster's time.
func (f *FSM) Check(command *commandpb.Command, now time.Time) error {
	active := max(f.store.Meta().NodeVersion, 1)
	field := command.ProtoReflect().WhichOneof(kindOneof())
	if field == nil || f.kinds[field.Number()].introduced > active {
		return tooNew(active)
	}
	if command.GetRecover() != nil {
		return errs.New(errs.PermissionDenied, "a running cluster cannot be recovered")
	}
	if err := f.checkSupported(command, active); err != nil {
		return err
	}
	return f.checkRoom(command, now)
}

// checkSupported refuses the writes of users while the active version is older than any that this build speaks. Only the
// state machine knows the rules of such versions, to replay old logs. The leader raises the version as soon as all
// servers run this build.
func (f *FSM) checkSupported(command *commandpb.Command, active uint32) error {
	if active >= protocol.Current().GetNode().GetMin() {
		return nil
	}
	if f.store.Read().Token(command.GetTokenId()).GetKind() != authpb.TokenKind_TOKEN_KIND_USER {
		return nil
	}

	// These get rid of a server that will never be upgraded, and of a token that has leaked.
	revokesOne := command.GetTokenRevoke() != nil && !command.GetTokenRevoke().GetDescendants()
	if command.GetNodeRemove() != nil || revokesOne {
		return nil
	}
	return errs.New(errs.Unavailable, "the cluster takes no changes until all of its servers are upgraded: "+
		`upgrade those that "waypoint operator members" lists with an older release, `+
		`or remove them with "waypoint operator raft remove-peer"`)
}

// tooNew must not depend on anything that only newer builds know.
func tooNew(active uint32) error {
	return protocol.NeedsFinalizing(fmt.Sprintf("the active node protocol is version %d, so this command", active))
}

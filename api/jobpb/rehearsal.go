package jobpb

import "google.golang.org/protobuf/proto"

// RehearsalPrefix begins the names of the forks in which updates are rehearsed.
const RehearsalPrefix = "rehearsal-"

// RehearsalNeedsUpgrade is the error text for a rehearsal whose fork the servers have taken for an ordinary one.
const RehearsalNeedsUpgrade = `a rehearsal needs release 0.4 on all servers: see "waypoint operator upgrade check"`

// BeginsRehearsal reports whether the job makes the fork of a rehearsal, and starts the apps of its source there.
func (x *Spec) BeginsRehearsal() bool {
	return x.GetRehearsal() && x.GetOperation() == Operation_OPERATION_WORKSPACE_FORK
}

// RehearsalStage is the name of the stage that tries an update in a fork.
const RehearsalStage = "rehearse"

// NewRehearsal returns a job that only rehearses another one.
func NewRehearsal(tried *Spec) *Spec {
	spec := proto.CloneOf(tried)
	spec.Operation = Operation_OPERATION_REHEARSE
	spec.Rehearsed = tried.GetOperation()
	return spec
}

// OnlyRehearses reports whether the job tries another operation in a fork, and changes nothing in its own workspace.
func (x *Spec) OnlyRehearses() bool { return x.GetOperation() == Operation_OPERATION_REHEARSE }

// Rehearses reports whether the job may submit the steps of a rehearsal.
func (x *Spec) Rehearses() bool { return x.OnlyRehearses() || x.GetRehearseFirst() }

// IsStep reports whether the job works in the fork of a rehearsal, for another job that waits for it.
func (x *Spec) IsStep() bool { return x.GetStepOf() != nil }

// RehearsalSteps are the jobs of one rehearsal, without their targets.
type RehearsalSteps struct{ Fork, Deploy, Remove *Spec }

// Steps returns the jobs with which the job rehearses in a fork with this name.
func (x *Spec) Steps(fork string) RehearsalSteps {
	inFork := func(operation Operation) *Spec {
		return &Spec{Operation: operation, Project: x.GetProject(), Workspace: fork, Rehearsal: true, MaxAttempts: 1}
	}
	steps := RehearsalSteps{
		Fork:   inFork(Operation_OPERATION_WORKSPACE_FORK),
		Deploy: proto.CloneOf(x),
		Remove: inFork(Operation_OPERATION_WORKSPACE_DESTROY),
	}
	steps.Fork.Fork = &ForkWork{From: x.GetWorkspace()}
	deploy := steps.Deploy
	if x.OnlyRehearses() {
		deploy.Operation = x.GetRehearsed()
	}
	deploy.Workspace = fork
	deploy.Rehearsal = true
	deploy.MaxAttempts = 1
	deploy.Target = nil
	deploy.After = ""
	deploy.Rehearsed = Operation_OPERATION_UNSPECIFIED
	deploy.RehearseFirst = false
	return steps
}

package plugin

import "context"

type localKey struct{}

// WithLocal marks the context of a job that runs inside a user's command, not on a runner of the cluster.
func WithLocal(ctx context.Context) context.Context { return context.WithValue(ctx, localKey{}, true) }

// Remedy returns advice for a job that needs something which this machine lacks. The argument here says how to provide
// it on this machine, such as "install Docker". Users who can send the job to a runner instead are told that first.
func Remedy(ctx context.Context, here string) string {
	if ctx.Value(localKey{}) == nil {
		return here
	}
	return "add -remote to run the job on a runner of the cluster, or " + here
}

// OtherSwarmError is the error of a platform for a deployment in a Docker swarm that this machine is not in.
type OtherSwarmError struct {
	// Here is the ID of the swarm that this machine is in. It is empty if the machine is in no swarm.
	Here string
	Err  error
}

func (e *OtherSwarmError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *OtherSwarmError) Unwrap() error { return e.Err }

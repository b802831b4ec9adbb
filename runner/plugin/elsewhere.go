package plugin

import "context"

type localKey struct{}

// WithLocal marks the context of a job that runs inside a user's command, not on a runner of the cluster.
func WithLocal(ctx context.Context) context.Context { return context.WithValue(ctx, localKey{}, true) }

// Remedy says what to do if this machine lacks something that a job needs. How to provide it here, such as
// "install Docker", comes second for users who can send the job to a runner.
func Remedy(ctx context.Context, here string) string {
	if ctx.Value(localKey{}) == nil {
		return here
	}
	return "add -remote to run the job on a runner of the cluster, or " + here
}

// OtherSwarmError is the error of a platform for a deployment in a Docker swarm that this machine is not in.
type OtherSwarmError struct {
	Here string // ID of this machine's swarm; empty: it is in none
	Err  error
}

func (e *OtherSwarmError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *OtherSwarmError) Unwrap() error { return e.Err }

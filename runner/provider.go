package runner

import (
	"context"

	"waypoint/runner/job"
	"waypoint/runner/projectfile"
	"waypoint/runner/secrets"
)

// valueProvider is the projectfile.Provider of a job. It lives only while the job evaluates the project file.
type valueProvider struct {
	ctx context.Context
	op  *operation
}

// Run implements projectfile.Provider.
func (p valueProvider) Run(args []string, dir string) (string, error) {
	command := secrets.Command{Args: args, Dir: dir, Host: p.op.config.Host, Timeout: secrets.CommandTimeout}
	return command.Run(p.ctx)
}

// Generate implements projectfile.Provider.
func (p valueProvider) Generate(variables []projectfile.Generated) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(p.ctx, job.CallTimeout)
	defer cancel()
	job := &secrets.Job{
		API:       p.op.projects,
		Project:   p.op.Spec.GetProject(),
		Workspace: p.op.Spec.GetWorkspace(),
		Deploys:   p.op.Spec.Deploys(),
		Output:    p.op.Log,
	}
	return job.Generate(ctx, variables)
}

// Hide implements projectfile.Provider.
func (p valueProvider) Hide(secrets ...string) { p.op.Log.Hide(secrets...) }

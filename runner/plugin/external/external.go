// Package external is the platform "external", for instances that somebody else runs: a
// scheduler, a person, another tool. It hands out the environment with which their entrypoint
// connects to the cluster.
package external

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"waypoint/errs"
	"waypoint/internal/allowance"
	"waypoint/internal/atomicfile"
	"waypoint/runner/plugin"
)

// Platform is the platform "external": it starts nothing, but hands out the environment with which instances that
// somebody else runs can connect to the cluster.
type Platform struct{}

var (
	_ plugin.Platform     = Platform{}
	_ plugin.Configurable = Platform{}
)

// Body is the body of use "external". Expressions in the block can use `deployment.id`, as well as `artifact.image`
// and the other values of the artifact.
type Body struct {
	// File is the path of a file on the runner's machine to which the environment is written. Only the runner's user
	// can read the file. By default, the environment is printed in the job's output, where only developers and admins
	// see its token.
	File string `hcl:"file,optional"`
	// Instances is the number of instances that must be ready before the deployment succeeds. The default is 0.
	Instances int `hcl:"instances,optional"`
}

// maxInstances limits the damage of a typo.
const maxInstances = 1000

// NewBody implements plugin.Configurable.
func (Platform) NewBody() any { return &Body{} }

// Plan implements plugin.Platform.
func (Platform) Plan(_ context.Context, req *plugin.DeployRequest) (*plugin.Plan, error) {
	if req.Entrypoint.Binary == nil {
		return nil, errNoEntrypoint()
	}
	body, err := decode(req, "DEPLOYMENT")
	if err != nil {
		return nil, err
	}
	return &plugin.Plan{Instances: body.Instances, Entrypoint: true, PrintsToken: body.File == ""}, nil
}

func decode(req *plugin.DeployRequest, id string) (*Body, error) {
	body := &Body{}
	objects := map[string]map[string]string{"artifact": req.Artifact.Values, "deployment": {"id": id}}
	if err := req.Body.Decode(body, objects); err != nil {
		return nil, err
	}
	return body, body.Check(&plugin.CheckRequest{App: req.App})
}

// Check implements plugin.Checker. It makes File absolute.
func (b *Body) Check(req *plugin.CheckRequest) error {
	if req.NoEntrypoint {
		return errNoEntrypoint()
	}
	if n := b.Instances; n < 0 || n > maxInstances {
		return errs.New(errs.Invalid, `use "external": instances must be from 0 to %d, not %d`, maxInstances, n)
	}
	if b.File != "" && !filepath.IsAbs(b.File) {
		if req.App.Temporary {
			return errs.New(errs.Invalid,
				`use "external": file = %q would be removed when this job has ended: use an absolute path`, b.File)
		}
		b.File = filepath.Join(req.App.Dir, b.File)
	}
	return nil
}

func errNoEntrypoint() error {
	return errs.New(errs.Invalid,
		`use "external" needs the entrypoint, by which the cluster knows the instances: remove disable_entrypoint`)
}

// Deploy implements plugin.Platform.
func (Platform) Deploy(_ context.Context, req *plugin.DeployRequest) (*plugin.Deployed, error) {
	body, err := decode(req, req.ID)
	if err != nil {
		return nil, err
	}
	text := environment(req)
	if body.File == "" {
		fmt.Fprintf(req.Output,
			"start %s under the entrypoint with this environment:\n%s", req.Artifact.Description, text)
		return &plugin.Deployed{}, nil
	}
	if err := atomicfile.Write(body.File, []byte(text), 0o600); err != nil {
		return nil, errs.New(errs.Invalid, `use "external": write the environment: %w`, err)
	}
	fmt.Fprintf(req.Output,
		"start %s under the entrypoint with the environment in %s\n", req.Artifact.Description, body.File)
	return &plugin.Deployed{}, nil
}

// environment returns a line for each variable, as "docker run --env-file" and systemd's
// EnvironmentFile read them.
func environment(req *plugin.DeployRequest) string {
	env := req.Entrypoint.Environment(req.ID)
	if req.Port != 0 {
		env["PORT"] = strconv.Itoa(req.Port)
	}
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(env)) {
		fmt.Fprintf(&text, "%s=%s\n", name, env[name])
	}
	return text.String()
}

// Destroy implements plugin.Platform. Whoever runs the instances has to stop them. The file stays,
// because a newer deployment may have written to the same path.
func (Platform) Destroy(_ context.Context, req *plugin.DestroyRequest) error {
	fmt.Fprintf(req.Output, "stop the instances of v%d where they run: the cluster no longer accepts their token\n",
		req.Sequence)
	return nil
}

// Confine implements plugin.Confinable. The instances of another workspace may read the file.
func (b *Body) Confine(app plugin.App) error {
	plugin.LeaveOut(app.Preview, "file", &b.File)
	plugin.LeaveOut(app.Preview, "instances", &b.Instances)
	return nil
}

// Admit implements plugin.Confinable.
func (b *Body) Admit(app plugin.App) error {
	if b.File == "" {
		return nil
	}
	return app.Require(allowance.RunnerUser, "the runner's file "+b.File)
}

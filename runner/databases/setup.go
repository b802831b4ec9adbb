package databases

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/errs"
	"waypoint/runner/databases/containers"
)

// setup runs the steps of an engine for a database: see database.Step.
type setup struct{ target *target }

func (t *target) setup() setup { return setup{t} }

// prepare gives a spec from the project file its image, and finds the mistakes in it before anything is changed. old is the
// recorded spec, if there is one.
func (s setup) prepare(ctx context.Context, old *databasepb.Spec, rebuild bool) error {
	spec := s.target.db.GetSpec()
	s.target.requested = proto.CloneOf(spec)
	// A mistake that the database runs with already is only a warning, so that it does not stop a deployment.
	maps.DeleteFunc(s.target.requested.Parameters, func(name, value string) bool {
		before, had := old.GetParameters()[name]
		return had && before == value
	})
	if s.target.db.GetState() == databasepb.State_STATE_READY {
		spec.Extensions = slices.Compact(slices.Sorted(slices.Values(slices.Concat(spec.GetExtensions(), old.GetExtensions()))))
	}
	if !rebuild && spec.GetBaseImage() == old.GetBaseImage() && slices.Equal(spec.GetExtensions(), old.GetExtensions()) {
		if err := s.checkParameters(ctx); err != nil {
			return err
		}
		return s.target.provideImage(ctx, false)
	}
	for _, name := range spec.GetExtensions() {
		if !slices.Contains(s.target.requested.GetExtensions(), name) {
			s.target.printf("the image keeps the extension %s, which is no longer listed: data or backups may need it", name)
		}
	}
	return s.target.provideImage(ctx, true)
}

// recipe returns how the image is made and checked.
func (s setup) recipe() *containers.Recipe {
	spec, traits := s.target.db.GetSpec(), s.target.engine.Traits()
	recipe := &containers.Recipe{
		Base: spec.GetBaseImage(), Packages: traits.Packages, User: traits.User, Format: traits.Format, Programs: s.target.Programs,
		Dirs:    []string{database.ConfigDir, database.DataDir, database.BackupsDir},
		Install: s.target.engine.Setup(database.StepInstall, spec),
		Check:   s.target.engine.Setup(database.StepCheckImage, spec) + s.target.engine.Setup(database.StepCheckParameters, s.target.requested),
	}
	if s.target.site.Swarm != "" {
		recipe.Proxy = s.target.proxyConfig()
	}
	return recipe
}

// runStep runs a step's script in a member, and returns its standard output. If the script fails, the error is errExited and
// has all that it has printed.
func (s setup) runStep(ctx context.Context, m *databasepb.MemberStatus, script string) (string, error) {
	if script == "" {
		return "", nil
	}
	var output, errorOutput strings.Builder
	err := s.target.execIn(ctx, m.GetInstanceId(), []string{"bash", "-s"}, strings.NewReader(script), &output, &errorOutput)
	text := strings.TrimSpace(output.String())
	if errors.Is(err, errExited) {
		return text, fmt.Errorf("%w: %s", err, strings.TrimSpace(text+"\n"+errorOutput.String()))
	}
	return text, err
}

// checkParameters asks a member about the changed parameters, since only the members' machines may have the image. If no member
// can be asked, the job goes on: the change may be what lets them start.
func (s setup) checkParameters(ctx context.Context) error {
	status, err := s.target.Find(ctx, s.target.db.Name())
	if err != nil {
		return err
	}
	for _, m := range status.GetMembers() {
		if m.GetInstanceId() == "" {
			continue
		}
		problems, err := s.runStep(ctx, m, s.target.engine.Setup(database.StepCheckParameters, s.target.requested))
		if errors.Is(err, errExited) && problems != "" {
			return errs.New(errs.Invalid, "nothing was changed; correct its parameters: %s", problems)
		}
		if err == nil {
			break
		}
	}
	return ctx.Err()
}

// serving returns the members that have a role, the primary first.
func serving(status *databasepb.Status) []*databasepb.MemberStatus {
	list := slices.DeleteFunc(slices.Clone(status.GetMembers()), func(m *databasepb.MemberStatus) bool {
		return m.GetRole() == databasepb.Role_ROLE_UNSPECIFIED || m.GetInstanceId() == ""
	})
	slices.SortStableFunc(list, func(a, b *databasepb.MemberStatus) int { return int(a.GetRole() - b.GetRole()) })
	return list
}

// lowerLimits lets each member apply what its restart could not, and returns the status after that. Like restart, it needs all
// members. A failure leaves the database as it was, and the next job tries again.
func (s setup) lowerLimits(ctx context.Context, status *databasepb.Status) (*databasepb.Status, error) {
	if s.target.postponed || !status.GetHealthy() {
		return status, nil
	}
	for _, m := range serving(status) {
		done, err := s.runStep(ctx, m, s.target.engine.Setup(database.StepLowerLimits, s.target.db.GetSpec()))
		if err != nil {
			s.target.printf("Warning: cannot lower the parameters of %s: %v", m.GetMember().GetName(), err)
			return status, ctx.Err()
		}
		if done == "" {
			continue
		}
		s.target.printf("%s: %s", m.GetMember().GetName(), done)
		if status, err = s.target.await(ctx, "all members are in sync", nil, (*databasepb.Status).GetHealthy); err != nil {
			return nil, err
		}
	}
	return status, nil
}

// createExtensions creates the listed extensions where they are missing, before the apps' migrations need them.
func (s setup) createExtensions(ctx context.Context, status *databasepb.Status) error {
	script, primary := s.target.engine.Setup(database.StepCreateExtensions, s.target.requested), status.With(databasepb.Role_ROLE_PRIMARY)
	if script == "" {
		return nil
	}
	if primary.GetInstanceId() == "" {
		s.target.printf("Warning: its extensions are created by the next \"waypoint up\" at which it has a primary")
		return nil
	}
	done, err := s.runStep(ctx, primary, script)
	if err != nil && s.target.postponed {
		return errs.New(errs.Unavailable, "a new extension needs a restart, which waits until all members run: %w", err)
	}
	if err != nil {
		return fmt.Errorf("create its extensions: %w", err)
	}
	if done != "" {
		s.target.printf("%s", done)
	}
	return nil
}

// verifyParameters warns of the parameters that are not in effect on all serving members, and returns their names.
func (s setup) verifyParameters(ctx context.Context, status *databasepb.Status) []string {
	script := s.target.engine.Setup(database.StepVerifyParameters, s.target.db.GetSpec())
	members := map[string][]string{} // by the lines that they have printed
	for _, m := range serving(status) {
		text, err := s.runStep(ctx, m, script)
		if err != nil {
			s.target.printf("Warning: cannot tell whether the parameters of %s are in effect: %v", m.GetMember().GetName(), err)
			continue
		}
		for line := range strings.Lines(text) {
			line = strings.TrimSpace(line)
			members[line] = append(members[line], m.GetMember().GetName())
		}
	}
	var names []string
	for _, line := range slices.Sorted(maps.Keys(members)) {
		name, reason, _ := strings.Cut(line, " ")
		s.target.printf("Warning: parameter %s is not in effect on %s: %s", name, strings.Join(members[line], ", "), reason)
		names = append(names, name)
	}
	return slices.Compact(names)
}

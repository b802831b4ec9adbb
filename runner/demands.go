package runner

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"waypoint/api/deploymentpb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/internal/advice"
	"waypoint/internal/allowance"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
	"waypoint/runner/swarm"
)

// DemandsOf returns what apps need of their machines by the names of the apps, as far as that is known before they are
// built. An app whose deploy stage has a mistake has no demands.
func DemandsOf(project *projectfile.Project, apps []*projectfile.App, table *plugin.Table) map[string]plugin.Demands {
	all := map[string]plugin.Demands{}
	for _, app := range apps {
		described := plugin.App{Project: project.Name, Name: app.Name, Workspace: project.Workspace, Dir: app.Dir}
		c := &valueCheck{req: plugin.CheckRequest{App: described}}
		body := checkValues(c, app.Deploy, table.Platform, "artifact", "deployment")
		if demander, ok := body.(plugin.Demander); ok {
			all[app.Name] = demander.Demands(described)
		}
	}
	return all
}

// CheckAllowances returns an error that names all that the apps of a project need beyond the granted allowances, and
// the one command that allows it.
func CheckAllowances(project string, demands map[string]plugin.Demands, granted []string) error {
	var lines, needed []string
	for _, app := range slices.Sorted(maps.Keys(demands)) {
		var settings []string
		for _, power := range demands[app].Powers {
			if !slices.Contains(granted, power.Allowance) {
				settings = append(settings, power.Setting)
				needed = append(needed, power.Allowance)
			}
		}
		if len(settings) > 0 {
			lines = append(lines, fmt.Sprintf("app %s asks for %s", app, strings.Join(settings, ", ")))
		}
	}
	if len(needed) == 0 {
		return nil
	}
	return errs.New(errs.PermissionDenied, "%s. That gives power over the machine: %s",
		strings.Join(lines, "; "), advice.Allow(project, allowance.Missing(needed, nil)))
}

// describeAccess returns a sentence for each power and each mount of the apps. The powers come first.
func describeAccess(demands map[string]plugin.Demands) []string {
	var powers, mounts []string
	for _, app := range slices.Sorted(maps.Keys(demands)) {
		for _, power := range demands[app].Powers {
			powers = append(powers, fmt.Sprintf("%s gets %s, which is power over the machine.", app, power.Setting))
		}
		for _, mount := range demands[app].Mounts {
			mounts = append(mounts, fmt.Sprintf("%s mounts %s.", app, mount))
		}
	}
	return append(powers, mounts...)
}

// checkDemands refuses apps that need more than the project is allowed, or that no machine can run.
func (p *pipeline) checkDemands(ctx context.Context, apps []*projectfile.App) error {
	table := p.config.Plugins
	all := DemandsOf(p.project, apps, table)
	found := []error{CheckAllowances(p.project.Name, all, p.Registration.GetAllowances().Granted())}
	for _, app := range apps {
		demands := all[app.Name]
		platform, _, _ := findPlugin(app.Deploy, table.Platform) // Check has reported the error.
		placer, ok := platform.(plugin.Placer)
		if !ok || len(demands.Placement) == 0 {
			continue
		}
		if err := placer.CheckPlacement(ctx, demands, machineLabels(p.config)); err != nil {
			found = append(found, fmt.Errorf("app %s: %w", app.Name, err))
		}
	}
	return errors.Join(found...)
}

func machineLabels(config Config) plugin.Labels {
	return swarm.Labels(runnerpb.NewRunnerServiceClient(config.Client.Conn()))
}

func spareMachine(config Config) plugin.Spare {
	return swarm.Spare(runnerpb.NewRunnerServiceClient(config.Client.Conn()))
}

// demandsRecord returns what the cluster records of a plan's demands, or nil if there are none.
func demandsRecord(demands plugin.Demands) *deploymentpb.Demands {
	if len(demands.Placement)+len(demands.Powers) == 0 && demands.Memory == 0 {
		return nil
	}
	return &deploymentpb.Demands{
		Placement:   demands.Placement,
		Allowances:  allowance.Missing(demands.Allowances(), nil),
		MemoryBytes: demands.Memory,
	}
}

// checkAllowed returns an error if the deployment must not start instances, because an admin has taken away an
// allowance that it needs.
func (d deployment) checkAllowed() error {
	missing := allowance.Missing(d.row.GetDemands().GetAllowances(), d.Registration.GetAllowances().Granted())
	if len(missing) == 0 {
		return nil
	}
	app := d.row.GetApp()
	return errs.New(errs.PermissionDenied, "v%d of %s needs %s, which the project is no longer allowed: %s",
		d.row.GetSequence(), app.GetApp(), strings.Join(missing, " and "), advice.Allow(app.GetProject(), missing))
}

package compose

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
)

// modelToProject is loader.ModelToProject without its checks of depends_on, which checkDependsOn makes instead. To find
// cycles, the library follows every path: with 40 services that depend on all before them, that takes days.
func modelToProject(model map[string]any, o *loader.Options, details types.ConfigDetails) (*types.Project, error) {
	dependencies := map[string]types.DependsOnConfig{}
	services, _ := model["services"].(map[string]any)
	for name, value := range services {
		attributes, _ := value.(map[string]any)
		var dependsOn types.DependsOnConfig
		if err := loader.Transform(attributes["depends_on"], &dependsOn); err != nil {
			return nil, fmt.Errorf("services.%s.depends_on: %w", name, err)
		}
		dependencies[name] = dependsOn
		delete(attributes, "depends_on")
	}
	project, err := loader.ModelToProject(model, o, details)
	if err != nil {
		return nil, err
	}
	for _, services := range []types.Services{project.Services, project.DisabledServices} {
		for name, config := range services {
			config.DependsOn = dependencies[name]
			services[name] = config
		}
	}
	return project, nil
}

// checkDependsOn returns a *Problem if a service depends on one that does not run, or on itself.
func (r *reader) checkDependsOn(project *types.Project) error {
	var path []string
	checked := map[string]bool{}
	var visit func(name string) error
	visit = func(name string) error {
		if checked[name] {
			return nil
		}
		path = append(path, name)
		dependsOn := project.Services[name].DependsOn
		for _, other := range slices.Sorted(maps.Keys(dependsOn)) {
			_, runs := project.Services[other]
			_, isDisabled := project.DisabledServices[other]
			problem := func(message string) error {
				return &Problem{
					Position: r.files.find("services", name, "depends_on", other),
					Message:  r.vars.hide(fmt.Sprintf("service %q depends on %s", name, message)),
				}
			}
			switch {
			case isDisabled && !dependsOn[other].Required:
			case isDisabled:
				return problem(fmt.Sprintf("%q, whose profile is not selected: add it to %s", other, envProfiles))
			case !runs:
				return problem(fmt.Sprintf("undefined service %q: check the spelling, or remove it", other))
			case !checked[other] && slices.Contains(path, other):
				cycle := strings.Join(path[slices.Index(path, other):], " -> ")
				return problem("itself: remove one step of " + name + " -> " + cycle)
			default:
				if err := visit(other); err != nil {
					return err
				}
			}
		}
		path = path[:len(path)-1]
		checked[name] = true
		return nil
	}
	for _, name := range project.ServiceNames() {
		if err := visit(name); err != nil {
			return err
		}
	}
	return nil
}

package oldhost

import (
	"context"
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"waypoint/errs"
)

//go:embed config.sh
var configScript string

// Plan is what a site becomes.
type Plan struct {
	Files    map[string]File   // of the new project, by their relative paths
	Volumes  map[string]string // the directories on the old host, by the names of their new volumes
	Images   []Image
	Domains  []Domain
	Items    []Item
	Warnings []string
}

// File is a file of the new project.
type File struct {
	Content    []byte
	Executable bool
}

// mapping is a part of a Compose file.
type mapping = map[string]any

// section returns the mapping under a key, or nil.
func section(in mapping, key string) mapping {
	inner, _ := in[key].(mapping)
	return inner
}

// planner turns the merged Compose files into a file that needs nothing of the old host. Where the files and the
// containers can differ, as with a variable of the shell, the containers count.
type planner struct {
	Plan
	site    Site
	choices Choices
	doc     mapping
	sources map[string]string // what the new file mounts, by mount.Source
	secrets map[string]bool   // the old paths of the files of secrets and configs
}

// Plan reads the site, for a new project of this name.
func (s Site) Plan(ctx context.Context, name string) (*Plan, error) {
	all, err := s.containers(ctx)
	if err != nil {
		return nil, err
	}
	p := &planner{site: s, sources: map[string]string{}, secrets: map[string]bool{}}
	p.Volumes = map[string]string{}
	p.Files = map[string]File{".gitignore": {Content: []byte("*.env\n/files/\n" + recordName + "\n")}}
	labels := all[len(all)-1].Config.Labels
	text, err := s.Shell.Run(ctx, configScript, s.Project, labels[label+"project.working_dir"],
		labels[label+"project.config_files"], labels[label+"project.environment_file"])
	if err == nil {
		err = yaml.Unmarshal([]byte(text), &p.doc)
	}
	if err != nil {
		return nil, fmt.Errorf(`read the Compose files: %w; make "docker compose config" work in %s on the old host`,
			err, labels[label+"project.working_dir"])
	}
	chosen, err := p.chooseContainers(all)
	if err != nil {
		return nil, err
	}
	if err := p.planStorage(ctx, chosen); err != nil {
		return nil, err
	}
	for _, c := range chosen {
		if err := p.planService(ctx, c); err != nil {
			return nil, fmt.Errorf("service %s: %w", c.service(), err)
		}
	}
	if err := p.planVisitors(ctx, chosen); err != nil {
		return nil, err
	}
	p.planNetworks()
	p.doc["name"] = name
	// The anchors in extensions are resolved, and may have passwords.
	maps.DeleteFunc(p.doc, func(key string, _ any) bool { return strings.HasPrefix(key, "x-") && key != "x-waypoint" })
	content, err := yaml.Marshal(p.doc)
	p.Files["compose.yaml"] = File{Content: content}
	return &p.Plan, err
}

func (p *planner) warn(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

// chooseContainers returns one container of each service, sorted by service, and drops the services that have none.
func (p *planner) chooseContainers(all []container) (chosen []container, err error) {
	services := section(p.doc, "services")
	byService := map[string]container{}
	for _, c := range all {
		slices.SortFunc(c.Mounts, func(a, b mount) int { return strings.Compare(a.Destination, b.Destination) })
		name := c.service()
		other := byService[name]
		isKnown := section(services, name) != nil && c.Config.Labels[label+"oneoff"] != "True"
		switch {
		case !isKnown && c.State.Running:
			return nil, errs.New(errs.Conflict, `container %.12s of %s is from "docker compose run", `+
				"or its service is no longer in the Compose files: stop it, or add the service", c.ID, name)
		case other.State.Running && c.State.Running && !slices.Equal(other.Mounts, c.Mounts):
			return nil, errs.New(errs.Conflict, "each replica of %s has its own volumes: scale it to 1 first", name)
		case isKnown && !other.State.Running:
			byService[name] = c
		}
	}
	for _, name := range slices.Sorted(maps.Keys(services)) {
		c, exists := byService[name]
		if !exists {
			p.warn("%s has no container, so it is left out, with the volumes that only it has", name)
			delete(services, name)
			continue
		}
		if !c.State.Running {
			p.warn("%s does not run on the old host, and will be started here", name)
		}
		chosen = append(chosen, c)
	}
	if len(chosen) == 0 {
		return nil, errs.New(errs.NotFound, "no service of the Compose files has a container: start the project first")
	}
	return chosen, nil
}

func (p *planner) planService(ctx context.Context, c container) error {
	name := c.service()
	services := section(p.doc, "services")
	service := section(services, name)
	ofImage, err := p.planImage(ctx, service, c)
	if err != nil {
		return err
	}
	env := envFile(c.Config.Env, ofImage, section(service, "environment"))
	for _, key := range []string{"profiles", "environment", "env_file", "volumes_from"} {
		delete(service, key)
	}
	maps.DeleteFunc(section(service, "depends_on"), func(other string, _ any) bool { return services[other] == nil })
	if len(env) > 0 {
		p.Files[name+".env"] = File{Content: env}
		service["env_file"] = name + ".env"
	}
	replace(service, "user", literal(c.Config.User))
	replace(service, "command", literals(c.Config.Cmd))
	replace(service, "entrypoint", literals(c.Config.Entrypoint))
	replace(section(service, "healthcheck"), "test", literals(c.Config.Healthcheck.Test))
	for key, value := range c.Config.Labels {
		replace(section(service, "labels"), key, literal(value))
	}
	return p.planMounts(service, c)
}

// replace changes an attribute only if it is set, so that the defaults of an image stay out of the file.
func replace(in mapping, key string, value any) {
	if in[key] != nil {
		in[key] = value
	}
}

// literal keeps a Compose file from looking for variables in a text.
func literal(text string) string { return strings.ReplaceAll(text, "$", "$$") }

func literals(texts []string) (escaped []string) {
	for _, text := range texts {
		escaped = append(escaped, literal(text))
	}
	return escaped
}

// envFile returns a .env file with the variables of a container, except for those that only its image sets.
func envFile(env, ofImage []string, declared mapping) (content []byte) {
	escaper := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "\n", `\n`, "\r", `\r`)
	for _, entry := range slices.Sorted(slices.Values(env)) {
		name, value, hasValue := strings.Cut(entry, "=")
		if hasValue && (declared[name] != nil || !slices.Contains(ofImage, entry)) {
			content = fmt.Appendf(content, "%s=\"%s\"\n", name, escaper.Replace(value))
		}
	}
	return content
}

// planNetworks makes all networks the project's own. Coolify and Dokploy declare those of their proxies as external.
func (p *planner) planNetworks() {
	networks := section(p.doc, "networks")
	for _, name := range slices.Sorted(maps.Keys(networks)) {
		network := section(networks, name)
		if network["external"] == true {
			p.warn("the containers of other projects in the network %s do not move", name)
		}
		delete(network, "external")
		delete(network, "name")
	}
}

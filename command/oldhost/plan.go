package oldhost

import (
	"cmp"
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
	Files   map[string]File   // of the new project, by their relative paths
	Volumes map[string]Source // by the names of the new volumes
	Images  []Image
	Domains []Domain
	Items   []Item
	// rechecks fail if a container has written something since the plan that no copy of a volume would get.
	rechecks []func(context.Context) error
}

// Recheck fails if the plan no longer accounts for all data. Some programs save theirs only when they stop.
func (p *Plan) Recheck(ctx context.Context) error {
	for _, recheck := range p.rechecks {
		if err := recheck(ctx); err != nil {
			return err
		}
	}
	return nil
}

func errOutdated(file string) error {
	return errs.New(errs.Conflict, "%s was written after the plan was made, and would not move: "+
		"repeat the command for a plan that has this file", file)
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
	doc     mapping
	choices Choices
	stopped []string // as in Directory
	// edited is the new project's compose.yaml if the user has changed it, and override is the user's override file.
	edited, override mapping
	origins          map[string]*origin // by mount.key
	secrets          map[string]string  // the new paths of the files of secrets and configs, by their old paths
	isCopied         map[string]bool    // by the names of the new volumes
}

// Plan reads the site, for the new project in a directory.
func (s Site) Plan(ctx context.Context, dir *Directory) (*Plan, error) {
	all, err := s.containers(ctx)
	if err != nil {
		return nil, err
	}
	p := &planner{
		site: s, choices: dir.Choices, stopped: dir.Stopped,
		origins: map[string]*origin{}, secrets: map[string]string{}, isCopied: map[string]bool{},
	}
	p.edited, p.override = dir.edits()
	p.Volumes = map[string]Source{}
	p.Files = map[string]File{".gitignore": {Content: []byte("*.env\n/files/\n" + recordName + "\n" + stampsDir + "/\n")}}
	if err := p.readFiles(ctx, all[len(all)-1].Config.Labels); err != nil {
		return nil, err
	}
	chosen, err := p.chooseContainers(all)
	if err != nil {
		return nil, err
	}
	if err := p.planStorage(ctx, chosen); err != nil {
		return nil, err
	}
	if err := p.planUnmounted(ctx, all, chosen); err != nil {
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
	p.declareVolumes()
	sortItems(p.Items)
	p.doc["name"] = dir.Project
	// The anchors in extensions are resolved, and may have passwords.
	maps.DeleteFunc(p.doc, func(key string, _ any) bool { return strings.HasPrefix(key, "x-") && key != "x-waypoint" })
	content, err := yaml.Marshal(p.doc)
	p.Files[composeName] = File{Content: content}
	return &p.Plan, err
}

// readFiles reads the Compose files that the labels of a container name.
func (p *planner) readFiles(ctx context.Context, labels map[string]string) error {
	dir := labels[label+"project.working_dir"]
	text, err := p.site.Shell.Run(ctx, configScript, p.site.Project, dir,
		labels[label+"project.config_files"], labels[label+"project.environment_file"], p.choices.ProjectDir)
	if err == nil {
		err = yaml.Unmarshal([]byte(text), &p.doc)
	}
	if err != nil {
		return fmt.Errorf(`read the Compose files: %w; make "docker compose config" work in %s on the old host, `+
			"or name their directory with -project-dir", err, cmp.Or(p.choices.ProjectDir, dir))
	}
	return nil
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
	taken, err := p.planWritten(ctx, c)
	service["volumes"] = append(p.planMounts(service, c), taken...)
	return err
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
			p.account(newItem(KindNetwork, name), Left, "the containers of other projects in it do not move")
		}
		delete(network, "external")
		delete(network, "name")
	}
}

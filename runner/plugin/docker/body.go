package docker

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
)

// Body is the body of use "docker" in a deploy block. Its expressions can use artifact.image,
// artifact.tag and the other values of the artifact.
type Body struct {
	Replicas          *int              `hcl:"replicas,optional"`           // number of instances; default: 1
	ServicePort       int               `hcl:"service_port,optional"`       // that the app listens on; it gets it in PORT; default: port of the url block, or [that of the image](../guides/docker.md#ports)
	StaticEnvironment map[string]string `hcl:"static_environment,optional"` // variables, in addition to those of the image; the app's configuration overrides them
	Command           []string          `hcl:"command,optional"`            // instead of the image's CMD
	Entrypoint        []string          `hcl:"entrypoint,optional"`         // instead of the image's ENTRYPOINT and CMD
	Volumes           []string          `hcl:"volumes,optional"`            // "name:/path", or "name:/path:ro" to only read; one version at a time can write to a volume; a swarm runs all instances where the volume is
	ExternalVolumes   []string          `hcl:"external_volumes,optional"`   // like volumes, but those of another project or made by hand, by their names in the engine
	Binds             []string          `hcl:"binds,optional"`              // "/host/path:/path", or with ":ro"; a relative path is in the app's directory; one version at a time can write to a directory, unless the app has several replicas; a swarm runs all instances on one machine
	ScratchPath       []string          `hcl:"scratch_path,optional"`       // directories for temporary files, in memory
	Networks          []string          `hcl:"networks,optional"`           // networks to join, in addition to that of the project; in a swarm those with the driver "overlay"
	Resources         map[string]string `hcl:"resources,optional"`          // limits for each instance: cpu, in cores, and memory, such as "256MB"
	Restart           string            `hcl:"restart,optional"`            // when the command has exited: "always" (default), "on-failure" or "never"
	User              string            `hcl:"user,optional"`               // default: that of the image
	ReadOnly          bool              `hcl:"read_only,optional"`          // makes the root file system read-only
	Labels            map[string]string `hcl:"labels,optional"`             // labels of the containers

	KeepImageVolumes bool    `hcl:"keep_image_volumes,optional" json:",omitempty"` // gives each [VOLUME of the image](../guides/docker.md#volumes-of-the-image) a volume that lasts, as Docker Compose does
	ProjectNetwork   bool    `hcl:"project_network,optional" json:",omitempty"`    // never use the host's network, so that [names](../guides/docker.md#names) resolve even if the servers have loopback addresses
	NoPort           bool    `hcl:"no_port,optional" json:",omitempty"`            // for an app without URL: leave PORT as the image and static_environment have it
	Container        *Tuning `hcl:"container,block" json:",omitempty"`             // settings that few apps need

	findings
}

// findings is what the platform has found out about the data of a deployment. Its fields are not in the project file.
type findings struct {
	node       string   // the ID of the swarm's node on which the instances must run; empty if any node will do
	shares     []byte   // the value of labelShares
	otherNames []string // the names under which other versions of the app write to the same files
}

// maxReplicas limits the damage of a typo.
const maxReplicas = 1000

// envPort is the variable with the port that the app is to listen on.
const envPort = "PORT"

// decodeBody decodes and checks the body for a deployment.
func decodeBody(req *plugin.DeployRequest) (*Body, error) {
	body := &Body{}
	if err := req.Body.Decode(body, map[string]map[string]string{"artifact": req.Artifact.Values}); err != nil {
		return nil, err
	}
	return body, body.complete(req.App, req.Port)
}

// complete sets the defaults and checks the body. The port is the one in the app's url block, or 0.
func (b *Body) complete(app plugin.App, port int) error {
	if b.Replicas == nil {
		one := 1
		b.Replicas = &one
	}
	text, setsPort := b.StaticEnvironment[envPort]
	if setsPort && b.ServicePort == 0 && !b.NoPort {
		var err error
		b.ServicePort, err = strconv.Atoi(text)
		if err != nil {
			return errs.New(errs.Invalid, `use "docker": PORT must be a number, not %q`, text)
		}
	}
	if b.ServicePort == 0 {
		b.ServicePort = port
	}
	return b.check(app)
}

func (b *Body) check(app plugin.App) error {
	if n := *b.Replicas; n < 1 || n > maxReplicas {
		return errs.New(errs.Invalid, `use "docker": replicas must be from 1 to %d, not %d`, maxReplicas, n)
	}
	if p := b.ServicePort; p < 0 || p > 65535 {
		return errs.New(errs.Invalid, `use "docker": service_port must be from 1 to 65535, not %d`, p)
	}
	if !slices.Contains([]string{"", "always", "on-failure", "never"}, b.Restart) {
		return errs.New(errs.Invalid,
			`use "docker": restart must be "always", "on-failure" or "never", not %q`, b.Restart)
	}
	if b.NoPort && b.ServicePort != 0 {
		return errs.New(errs.Invalid,
			`use "docker": no_port is for apps without a port: remove it, or the port %d`, b.ServicePort)
	}
	if err := b.tuning().check(); err != nil {
		return err
	}
	if err := plugin.CheckVariables(`use "docker": static_environment`, b.StaticEnvironment); err != nil {
		return err
	}
	if _, err := b.mounts(app); err != nil {
		return err
	}
	_, err := engine.ParseResources(b.Resources)
	return err
}

// applyPlan applies what Plan has found out about the volumes. Afterward, Volumes has the engine's names.
func (b *Body) applyPlan(data *deploymentData) {
	b.node = data.Node
	b.Volumes = slices.Concat(b.Volumes, data.ImageVolumes)
	for i, text := range b.Volumes {
		name, target, _ := strings.Cut(text, ":")
		if source := data.Volumes[name]; source != "" {
			b.Volumes[i] = source + ":" + target
		}
	}
}

// mounts returns the volumes and the bind mounts. Relative paths are in the app's directory.
func (b *Body) mounts(app plugin.App) ([]mount.Mount, error) {
	var all []mount.Mount
	for i, text := range slices.Concat(b.Volumes, b.ExternalVolumes) {
		m, err := parseMount("volumes", text)
		if err != nil {
			return nil, err
		}
		if strings.Contains(m.Source, "/") {
			return nil, errs.New(errs.Invalid,
				`use "docker": volumes: %q names a path, not a volume: move it to binds`, text)
		}
		m.Type = mount.TypeVolume
		belongsToProject := i < len(b.Volumes)
		if belongsToProject {
			// Another machine of the swarm gives the volume these labels if it creates the volume.
			m.VolumeOptions = &mount.VolumeOptions{Labels: engine.VolumeLabels(app)}
		}
		all = append(all, m)
	}
	for _, text := range b.Binds {
		m, err := parseMount("binds", text)
		if err != nil {
			return nil, err
		}
		if !filepath.IsAbs(m.Source) {
			if app.Temporary {
				return nil, errs.New(errs.Invalid, `use "docker": binds: %q is in the project's directory, which `+
					`this machine has only during the job: use an absolute path, or copy it into the image`, text)
			}
			m.Source = filepath.Join(app.Dir, m.Source)
		}
		m.Type = mount.TypeBind
		if b.tuning().CreateBinds {
			m.BindOptions = &mount.BindOptions{CreateMountpoint: true}
		}
		all = append(all, m)
	}
	for _, path := range b.ScratchPath {
		if !strings.HasPrefix(path, "/") {
			return nil, errs.New(errs.Invalid, `use "docker": scratch_path: %q is not an absolute path`, path)
		}
		all = append(all, mount.Mount{Type: mount.TypeTmpfs, Target: path})
	}
	return all, nil
}

// parseMount parses "source:/target" with an optional ":ro" or ":rw". The attribute is named in the error.
func parseMount(attribute, text string) (mount.Mount, error) {
	source, rest, _ := strings.Cut(text, ":")
	target, mode, hasMode := strings.Cut(rest, ":")
	validMode := !hasMode || mode == "ro" || mode == "rw"
	if source == "" || !strings.HasPrefix(target, "/") || !validMode {
		return mount.Mount{}, errs.New(errs.Invalid,
			`use "docker": %s: %q is not of the form "source:/path" or "source:/path:ro"`, attribute, text)
	}
	return mount.Mount{Source: source, Target: target, ReadOnly: mode == "ro"}, nil
}

// restartPolicy returns what the engine does when an instance has ended. Even with "always", the engine must not
// restart an instance that was stopped, because another version may have its volumes by then.
func (b *Body) restartPolicy() container.RestartPolicy {
	switch b.Restart {
	case "on-failure":
		return container.RestartPolicy{Name: container.RestartPolicyOnFailure}
	case "never":
		return container.RestartPolicy{Name: container.RestartPolicyDisabled}
	}
	return container.RestartPolicy{Name: container.RestartPolicyUnlessStopped}
}

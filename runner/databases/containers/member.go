package containers

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/rank"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// memberTail is how many lines of a member that has ended are shown.
const memberTail = "60"

// Member is a member of a database: a container, or a service with one task that stays on its machine.
//
// A member is restarted when the digest of this struct changes, so the names and the order of its fields must stay.
type Member struct {
	Name        string // also the host name of its container, and the value of the variable MEMBER
	Machine     string // the machine's ID in the swarm
	Image       string
	Command     []string
	Volumes     map[string]string // the names of its own volumes, see Database.Volume, by their paths
	ReadOnly    map[string]string // the engine's names of other volumes, by their paths
	Memory      []string          // directories in memory
	Resources   map[string]string // as the attribute "resources" of a project file
	HostNetwork bool
	Settings    string            // everything else whose change needs a restart
	Env         map[string]string `json:"-"` // a change of the variables needs no restart
}

// CheckResources returns an error if a Member cannot have these resources.
func CheckResources(resources map[string]string) error {
	_, err := engine.ParseResources(resources)
	return err
}

func digest(settings any) string {
	text, _ := json.Marshal(settings) // settings are only strings and collections of strings
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

func (d *Database) memberLabels(name string) map[string]string {
	labels := d.labels()
	labels[labelMember] = name
	return labels
}

// Has reports whether a member exists, and whether it is as described.
func (d *Database) Has(ctx context.Context, m *Member) (exists, same bool, err error) {
	e, err := engine.Connect(ctx)
	if err != nil {
		return false, false, err
	}
	defer e.Close()
	services, err := e.Services(ctx, d.memberLabels(m.Name))
	if err != nil {
		return false, false, err
	}
	if len(services) > 0 {
		sameSettings := services[0].Spec.Labels[engine.LabelSettings] == digest(m)
		return true, sameSettings && services[0].Replicas() == 1, nil
	}
	list, err := e.Containers(ctx, d.memberLabels(m.Name))
	if len(list) == 0 {
		return false, false, err
	}
	// In a swarm, a plain container is left from the time before the engine joined it.
	sameSettings := !d.Swarm && list[0].Labels[engine.LabelSettings] == digest(m)
	return true, sameSettings && engine.IsRunning(list[0]), err
}

// RemoveMember removes the service or the container of a member, if it has one. The volumes stay.
func (d *Database) RemoveMember(ctx context.Context, name string) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	return engine.RemoveAll(ctx, e, d.memberLabels(name))
}

// Start starts a member, after it has removed the member's previous container or service. The volumes stay.
func (d *Database) Start(ctx context.Context, m *Member) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	settings, err := e.Settings(ctx)
	if err != nil {
		return err
	}
	limits, err := engine.ParseResources(m.Resources)
	if err != nil {
		return err
	}
	engine.LimitPreview(d.App, settings, &limits, d.Output)
	net := network.NetworkHost
	if m.HostNetwork {
		err = e.CheckHostNetwork(ctx, d.Output)
	} else {
		net, err = d.provideNetwork(ctx, e)
	}
	if err != nil {
		return err
	}
	labels := d.memberLabels(m.Name)
	if err := engine.RemoveAll(ctx, e, labels); err != nil {
		return err
	}
	labels[engine.LabelSettings] = digest(m)
	class := d.App.Class(true)
	labels[rank.Label] = string(class)
	timeout := engine.StopSeconds
	config := &container.Config{
		Image:       m.Image,
		Cmd:         m.Command,
		Hostname:    m.Name,
		Labels:      engine.WithInstanceConfinement(d.App, labels),
		StopTimeout: &timeout,
		Env:         []string{"MEMBER=" + m.Name, plugin.OOMScoreVariable(class)},
	}
	for _, name := range slices.Sorted(maps.Keys(m.Env)) {
		config.Env = append(config.Env, name+"="+m.Env[name])
	}
	host := &container.HostConfig{
		Mounts:        d.mounts(m),
		Resources:     limits,
		NetworkMode:   container.NetworkMode(net),
		LogConfig:     engine.LogLimits(settings),
		RestartPolicy: container.RestartPolicy{Name: container.RestartPolicyUnlessStopped},
	}
	if d.App.Offline {
		host.DNS = append(host.DNS, engine.OfflineNameserver())
	}
	if d.Swarm {
		return d.startService(ctx, e, m, config, host)
	}
	options := client.ContainerCreateOptions{Name: d.name(m.Name), Config: config, HostConfig: host}
	if m.HostNetwork {
		host.ExtraHosts = []string{m.Name + ":127.0.0.1"}
	} else {
		endpoints := map[string]*network.EndpointSettings{net: {Aliases: []string{d.App.Name}}}
		options.NetworkingConfig = &network.NetworkingConfig{EndpointsConfig: endpoints}
	}
	made, err := e.CreateContainer(ctx, options)
	if err != nil {
		return errs.New(errs.Invalid, "create container %s: %w", options.Name, err)
	}
	return e.StartContainers(ctx, []container.Summary{{ID: made.ID, Names: []string{options.Name}}})
}

func (d *Database) mounts(m *Member) []mount.Mount {
	var all []mount.Mount
	for _, path := range slices.Sorted(maps.Keys(m.Volumes)) {
		all = append(all, mount.Mount{
			Type:          mount.TypeVolume,
			Source:        d.Volume(m.Volumes[path]),
			Target:        path,
			VolumeOptions: &mount.VolumeOptions{Labels: d.labels()},
		})
	}
	for _, path := range slices.Sorted(maps.Keys(m.ReadOnly)) {
		all = append(all, mount.Mount{Type: mount.TypeVolume, Source: m.ReadOnly[path], Target: path, ReadOnly: true})
	}
	for _, path := range m.Memory {
		all = append(all, mount.Mount{Type: mount.TypeTmpfs, Target: path})
	}
	return all
}

// startService runs a member as a service, with the settings that its container would have.
func (d *Database) startService(
	ctx context.Context, e *engine.Engine, m *Member, config *container.Config, host *container.HostConfig,
) error {
	one := uint64(1)
	grace := engine.StopSeconds * time.Second
	env := append(engine.EscapeTemplates(config.Env), "TASK={{.Task.ID}}", engine.MachineVariable, engine.ServersVariable)
	spec := d.serviceSpec(m.Name, config.Labels, host.LogConfig, &swarm.ContainerSpec{
		Image:           m.Image,
		Args:            m.Command,
		Hostname:        m.Name,
		Env:             env,
		Mounts:          append(host.Mounts, engine.ServersMount()),
		StopGracePeriod: &grace,
	})
	if len(host.DNS) > 0 {
		spec.TaskTemplate.ContainerSpec.DNSConfig = &swarm.DNSConfig{Nameservers: host.DNS}
	}
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &one}
	spec.TaskTemplate.Placement = &swarm.Placement{Constraints: engine.PinnedTo(m.Machine)}
	limits := engine.TaskLimits(host.Resources)
	spec.TaskTemplate.Resources = &swarm.ResourceRequirements{Limits: limits}
	if _, err := e.Managers.ServiceCreate(ctx, client.ServiceCreateOptions{Spec: *spec}); err != nil {
		return errs.New(errs.Invalid, "create service %s: %w", spec.Name, err)
	}
	return nil
}

// serviceSpec returns what all services of a database have in common.
func (d *Database) serviceSpec(
	part string, labels map[string]string, logs container.LogConfig, c *swarm.ContainerSpec,
) *swarm.ServiceSpec {
	delay := engine.RestartDelay
	c.Labels = engine.WithInstanceConfinement(d.App, labels)
	c.Healthcheck = engine.NoHealthcheck()
	spec := &swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: d.name(part), Labels: labels},
		EndpointSpec: &swarm.EndpointSpec{Mode: swarm.ResolutionModeDNSRR},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: c,
			RestartPolicy: &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionAny, Delay: &delay},
			Networks:      []swarm.NetworkAttachmentConfig{{Target: engine.OverlayName(d.App)}},
		},
	}
	if logs.Type != "" {
		spec.TaskTemplate.LogDriver = &swarm.Driver{Name: logs.Type, Options: logs.Config}
	}
	return spec
}

// Failure returns why a member has ended since Start, and its last lines. The reason is "" if the member has not ended.
// With withOutput, the last lines are returned in that case too.
func (d *Database) Failure(ctx context.Context, name string, withOutput bool) (reason, output string, err error) {
	e, err := engine.Connect(ctx)
	if err != nil {
		return "", "", err
	}
	defer e.Close()
	if d.Swarm {
		return d.serviceFailure(ctx, e, name, withOutput)
	}
	list, err := e.Containers(ctx, d.memberLabels(name))
	if err != nil || len(list) == 0 {
		return "", "", err
	}
	found, err := e.ContainerInspect(ctx, list[0].ID, client.ContainerInspectOptions{})
	if err != nil {
		return "", "", errs.New(errs.Unavailable, "inspect container %s: %w", engine.ContainerName(list[0]), err)
	}
	if c := found.Container; c.RestartCount > 0 || !c.State.Running {
		reason = "its container has ended"
	}
	if reason != "" || withOutput {
		output = e.ContainerTail(ctx, list[0].ID, memberTail)
	}
	return reason, output, nil
}

func (d *Database) serviceFailure(
	ctx context.Context, e *engine.Engine, name string, withOutput bool,
) (reason, output string, err error) {
	found, err := e.Services(ctx, d.memberLabels(name))
	if err != nil || len(found) == 0 {
		return "", "", err
	}
	tasks, err := found[0].Tasks(ctx)
	if err != nil || len(tasks) == 0 {
		return "", "", err
	}
	status, _ := engine.SlotStatus(tasks, time.Now())
	last := tasks[0].ID
	// A task that never ran, as when its machine's network was not ready, gets more attempts.
	if i := slices.IndexFunc(tasks, exited); i >= 0 {
		reason = fmt.Sprintf("its container has ended %s", engine.DescribeTaskEnd(&tasks[i]))
		last = tasks[i].ID
	} else if status.State == plugin.InstanceFailed {
		reason = "it " + status.Reason
	}
	if reason != "" || withOutput {
		output = e.TaskTail(ctx, last, memberTail)
	}
	return reason, output, nil
}

// exited reports whether the program of a task has run and ended by itself.
func exited(t swarm.Task) bool {
	withError := t.Status.State == swarm.TaskStateFailed && strings.HasPrefix(t.Status.Err, "task: non-zero exit")
	return t.Status.State == swarm.TaskStateComplete || withError
}

package containers

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// proxyTimeout is how long the proxies may take to start. A machine may have to pull the image.
const proxyTimeout = 5 * time.Minute

// addressTimeout is how long the swarm may take to give a service its virtual address.
const addressTimeout = time.Minute

// proxyScript adds the address $1 to the container, tells the machine's other containers, which may remember the
// last proxy, and runs HAProxy with the configuration $2 and the server state file $3.
const proxyScript = `set -e
device=$(ip -o route get "$1" | sed 's/.* dev \([^ ]*\).*/\1/')
ip address add "$1/32" dev "$device"
arping -q -U -c 1 -I "$device" "$1" &
echo "$2" >/tmp/haproxy.cfg
echo "$3" >/tmp/haproxy.state
exec haproxy -db -f /tmp/haproxy.cfg`

// StartProxy runs HAProxy with a configuration and a first state on each machine of the swarm, unless HAProxy runs
// like that already. It returns the one address that all these proxies share.
//
// An app must use the proxy on its own machine: connections to a proxy on a machine that has lost power would hang for
// a quarter of an hour, whatever becomes of the database. Overlay networks keep broadcasts within a machine, so only
// the nearest proxy answers for that address. The address needs neither the swarm's names nor its virtual addresses to
// work. Containers that do not know the address find all proxies under the database's name.
func (d *Database) StartProxy(ctx context.Context, image, config, state string) (addr string, err error) {
	e, err := engine.Connect(ctx)
	if err != nil {
		return "", err
	}
	defer e.Close()
	settings, err := e.Settings(ctx)
	if err != nil {
		return "", err
	}
	if _, err := d.provideNetwork(ctx, e); err != nil {
		return "", err
	}
	if addr, err = d.reserveAddress(ctx, e, image); err != nil {
		return "", err
	}
	labels := d.memberLabels("proxy")
	found, err := e.Services(ctx, labels)
	if err != nil {
		return "", err
	}
	command := []string{"sh", "-c", proxyScript, "proxy", addr, config, state}
	labels[engine.LabelSettings] = digest([]any{image, command})
	spec := d.serviceSpec(d.App.Name+"-proxy", labels, engine.LogLimits(settings), &swarm.ContainerSpec{
		Image:         image,
		Args:          command,
		User:          "root",
		CapabilityAdd: []string{"CAP_NET_ADMIN"},
		// HAProxy has its own options for keepalives only since version 2.3.
		Sysctls: map[string]string{"net.ipv4.tcp_keepalive_time": "60"},
		// With this option, Docker does not ask the machine's resolvers for the members that do not exist: see NdotsSet
		// in libnetwork/resolver.go of github.com/moby/moby.
		DNSConfig: &swarm.DNSConfig{Options: []string{"ndots:1"}},
	})
	spec.Mode.Global = &swarm.GlobalService{}
	spec.TaskTemplate.Networks[0].Aliases = []string{d.App.Name}
	switch {
	case len(found) == 0:
		_, err = e.Managers.ServiceCreate(ctx, client.ServiceCreateOptions{Spec: *spec})
	case found[0].Spec.Labels[engine.LabelSettings] != labels[engine.LabelSettings]:
		err = e.Managers.ChangeService(ctx, found[0].ID, func(current *swarm.ServiceSpec) { *current = *spec })
	}
	if err != nil {
		return "", errs.New(errs.Invalid, "start service %s: %w", spec.Name, err)
	}
	return addr, nil
}

// ProxiesKnow reports whether the proxies look for a member, so that it can become the primary.
func (d *Database) ProxiesKnow(ctx context.Context, member string) (bool, error) {
	e, err := engine.Connect(ctx)
	if err != nil {
		return false, err
	}
	defer e.Close()

	found, err := e.Services(ctx, d.memberLabels("proxy"))
	if err != nil || len(found) == 0 {
		return false, err
	}
	namesIt := func(arg string) bool { return strings.Contains(arg, d.Host(member)) }
	return slices.ContainsFunc(found[0].Spec.TaskTemplate.ContainerSpec.Args, namesIt), nil
}

// AwaitProxies waits until the proxy that StartProxy has asked for runs on each machine that takes tasks. It fails if a
// proxy keeps ending, and prints that proxy's last lines.
func (d *Database) AwaitProxies(ctx context.Context) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	deadline := time.Now().Add(proxyTimeout)
	pause := backoff.New(200*time.Millisecond, time.Second)
	for {
		waiting, err := d.pendingProxies(ctx, e)
		late := time.Now().After(deadline)
		switch {
		case errs.Is(err, errs.Unavailable) && !late: // the swarm elects a leader
		case err != nil || len(waiting) == 0:
			return err
		case late:
			return errs.New(errs.Deadline, "waited %s for its proxy on %s: %s",
				proxyTimeout, strings.Join(waiting, ", "), d.proxyRemedy())
		}
		if pause.Wait(ctx) != nil {
			return errs.New(errs.Canceled, "wait for its proxies: %w", context.Cause(ctx))
		}
	}
}

// pendingProxies returns the host names of the machines whose proxies do not run yet.
func (d *Database) pendingProxies(ctx context.Context, e *engine.Engine) (hosts []string, err error) {
	found, err := e.Services(ctx, d.memberLabels("proxy"))
	if err != nil || len(found) == 0 {
		return nil, err
	}
	tasks, err := found[0].Tasks(ctx)
	if err != nil {
		return nil, err
	}
	current := map[string][]swarm.Task{} // the tasks with the newest settings, by machine
	for _, t := range tasks {
		if t.Spec.ContainerSpec.Labels[engine.LabelSettings] == found[0].Spec.Labels[engine.LabelSettings] {
			current[t.NodeID] = append(current[t.NodeID], t)
		}
	}
	pool, err := FindPool(ctx)
	if err != nil {
		return nil, err
	}
	for _, machine := range pool.Machines {
		if !machine.Ready {
			continue
		}
		var status plugin.InstanceStatus
		var last string
		if own := current[machine.ID]; len(own) > 0 {
			status, last = engine.SlotStatus(own, time.Now())
			// The failures of earlier tasks may be days old, so a proxy that runs now gets time to become ready.
			if status.State == plugin.InstanceFailed && !slices.ContainsFunc(own, runs) {
				fmt.Fprint(d.Output, e.TaskTail(ctx, last, memberTail))
				return nil, errs.New(errs.Conflict, "its proxy on %s %s: %s", machine.Host, status.Reason, d.proxyRemedy())
			}
		}
		if status.State != plugin.InstanceReady {
			hosts = append(hosts, machine.Host)
		}
	}
	return hosts, nil
}

func runs(t swarm.Task) bool { return t.Status.State == swarm.TaskStateRunning }

func (d *Database) proxyRemedy() string {
	return fmt.Sprintf(`apps there cannot reach the database; see "docker service ps --no-trunc %s"`, d.proxyName())
}

// proxyName returns the name of the proxies' service, which follows the name of the database.
func (d *Database) proxyName() string { return d.name(d.App.Name + "-proxy") }

// reserveAddress returns an address of the project's network that the swarm gives to nothing else: the virtual address
// of a service without tasks.
func (d *Database) reserveAddress(ctx context.Context, e *engine.Engine, image string) (string, error) {
	labels := d.memberLabels("address")
	pause := backoff.New(50*time.Millisecond, 200*time.Millisecond)
	for {
		found, err := e.Services(ctx, labels)
		if err != nil {
			return "", err
		}
		if len(found) == 0 {
			none := uint64(0)
			spec := d.serviceSpec(d.App.Name+"-address", labels, container.LogConfig{}, &swarm.ContainerSpec{Image: image})
			spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &none}
			spec.EndpointSpec.Mode = swarm.ResolutionModeVIP
			if _, err := e.Managers.ServiceCreate(ctx, client.ServiceCreateOptions{Spec: *spec}); err != nil {
				return "", errs.New(errs.Invalid, "create service %s: %w", spec.Name, err)
			}
		} else if ips := found[0].Endpoint.VirtualIPs; len(ips) > 0 && ips[0].Addr.IsValid() {
			return ips[0].Addr.Addr().String(), nil
		} else if time.Since(found[0].CreatedAt) > addressTimeout {
			return "", errs.New(errs.Exhausted, "the swarm has no free address in network %s: run fewer instances in it",
				engine.OverlayName(d.App))
		}
		if pause.Wait(ctx) != nil {
			return "", errs.New(errs.Canceled, "wait for an address: %w", context.Cause(ctx))
		}
	}
}

package docker

import (
	"context"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/backoff"
)

// proxyScript adds the address $1 to the container, tells the machine's other containers, which may remember the
// last proxy, and runs HAProxy with the configuration $2.
const proxyScript = `set -e
device=$(ip -o route get "$1" | sed 's/.* dev \([^ ]*\).*/\1/')
ip address add "$1/32" dev "$device"
arping -q -U -c 1 -I "$device" "$1" &
echo "$2" >/tmp/haproxy.cfg
exec haproxy -db -f /tmp/haproxy.cfg`

// StartProxy runs HAProxy with a configuration on each machine of the swarm, unless it runs so, and returns the one
// address that all of these have.
//
// An app must use the proxy on its own machine: connections to one on a machine that has lost power would hang for a
// quarter of an hour, whatever becomes of the database. Overlay networks keep broadcasts within a machine, so only the
// nearest proxy answers for that address. It needs neither the swarm's names nor its virtual addresses to work.
// Containers that do not know it find all proxies under the database's name.
func (d *Database) StartProxy(ctx context.Context, image, config string) (addr string, err error) {
	e, err := connect(ctx)
	if err != nil {
		return "", err
	}
	defer e.Close()
	settings, err := e.settings(ctx)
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
	found, err := e.services(ctx, labels)
	if err != nil {
		return "", err
	}
	command := []string{"sh", "-c", proxyScript, "proxy", addr, config}
	labels[labelSettings] = digest([]any{image, command})
	spec := d.serviceSpec(d.App.Name+"-proxy", labels, logLimits(settings), &swarm.ContainerSpec{
		Image: image, Args: command, User: "root", CapabilityAdd: []string{"CAP_NET_ADMIN"},
	})
	spec.Mode.Global = &swarm.GlobalService{}
	spec.TaskTemplate.Networks[0].Aliases = []string{d.App.Name}
	switch {
	case len(found) == 0:
		_, err = e.managers.ServiceCreate(ctx, client.ServiceCreateOptions{Spec: *spec})
	case found[0].Spec.Labels[labelSettings] != labels[labelSettings]:
		err = e.managers.changeService(ctx, found[0].ID, func(current *swarm.ServiceSpec) { *current = *spec })
	}
	if err != nil {
		return "", errs.New(errs.Invalid, "start service %s: %w", spec.Name, err)
	}
	return addr, nil
}

// reserveAddress returns an address of the project's network that the swarm gives to nothing else: the virtual one of a
// service without tasks.
func (d *Database) reserveAddress(ctx context.Context, e *engine, image string) (string, error) {
	labels := d.memberLabels("address")
	for pause := backoff.New(roleInterval/4, roleInterval); ; {
		found, err := e.services(ctx, labels)
		if err != nil {
			return "", err
		}
		if len(found) == 0 {
			none := uint64(0)
			spec := d.serviceSpec(d.App.Name+"-address", labels, container.LogConfig{}, &swarm.ContainerSpec{Image: image})
			spec.Mode.Replicated, spec.EndpointSpec.Mode = &swarm.ReplicatedService{Replicas: &none}, swarm.ResolutionModeVIP
			if _, err := e.managers.ServiceCreate(ctx, client.ServiceCreateOptions{Spec: *spec}); err != nil {
				return "", errs.New(errs.Invalid, "create service %s: %w", spec.Name, err)
			}
		} else if ips := found[0].Endpoint.VirtualIPs; len(ips) > 0 && ips[0].Addr.IsValid() {
			return ips[0].Addr.Addr().String(), nil
		} else if time.Since(found[0].CreatedAt) > roleTimeout {
			return "", errs.New(errs.Exhausted, "the swarm has no free address in network %s: run fewer instances in it", overlayName(d.App))
		}
		if pause.Wait(ctx) != nil {
			return "", errs.New(errs.Canceled, "wait for an address: %w", context.Cause(ctx))
		}
	}
}

package kubernetes

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// loadBalanced is the part of a Service or an Ingress that has its addresses.
type loadBalanced struct {
	Status struct {
		LoadBalancer struct {
			Ingress []struct{ Hostname, IP string }
		}
	}
}

// findURL returns the URL of a release for users outside of the cluster, or "".
func (c *cluster) findURL(
	ctx context.Context, b *ReleaseBody, r *release, wait time.Duration, output io.Writer,
) (string, error) {
	kind := services
	host := ""
	switch {
	case b.Ingress != nil:
		kind = ingresses
		host = b.Ingress.Host
	case !b.LoadBalancer:
		return "", nil
	}
	if host == "" {
		var err error
		if host, err = c.awaitAddress(ctx, kind, r.Name, wait); err != nil {
			return "", err
		}
	}
	if host == "" {
		fmt.Fprintf(output, "%s has no address after %s: see \"kubectl describe %s %s\"\n",
			r.Name, wait, kind.path().Resource, r.Name)
		return "", nil
	}
	ports := r.Service["spec"].(object)["ports"].([]object)
	return b.url(host, ports[0]["port"].(int)), nil
}

// awaitAddress returns the address of a Service or an Ingress, or "" if it still has none after limit. A load balancer
// can take longer than that, and the release is valid without its address.
func (c *cluster) awaitAddress(ctx context.Context, kind resource, name string, limit time.Duration) (string, error) {
	var address string
	err := poll(ctx, "the address of "+name, limit, func() (bool, error) {
		found, err := c.in(kind).Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return false, explain(ctx, "look for the address of "+name, err)
		}
		var b loadBalanced
		if err := decodeInto(found, &b); err != nil {
			return false, err
		}
		if all := b.Status.LoadBalancer.Ingress; len(all) > 0 {
			address = cmp.Or(all[0].Hostname, all[0].IP)
		}
		return address != "", nil
	})
	return address, err
}

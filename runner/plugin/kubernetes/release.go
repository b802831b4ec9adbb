package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// undoTimeout limits how long a failed release removes what it has made.
const undoTimeout = 30 * time.Second

// Releaser is the releaser "kubernetes": it directs traffic to the released pods with a Service, and
// an Ingress if you want one.
type Releaser struct {
	// Wait is how long a release waits until pods are ready, and then until a load balancer has an address.
	// The default is 2 minutes.
	Wait time.Duration
}

var (
	_ plugin.Releaser         = Releaser{}
	_ plugin.ReleaseDestroyer = Releaser{}
	_ plugin.Configurable     = Releaser{}
)

// NewBody implements plugin.Configurable.
func (Releaser) NewBody() any { return &ReleaseBody{} }

// release has the objects that a release applies. It is stored as the release's data, so that a rollback can apply
// the same objects again.
type release struct {
	Target  target `json:"target"`
	Name    string `json:"name"`  // the name of the Service and the Ingress
	Owner   string `json:"owner"` // the value of annotationApp
	Service object `json:"service"`
	Ingress object `json:"ingress,omitempty"`
	URL     string `json:"url,omitempty"`
}

// Release implements plugin.Releaser. One change of the Service directs all new connections to the
// pods of the deployment.
func (r Releaser) Release(ctx context.Context, req *plugin.ReleaseRequest) (*plugin.Released, error) {
	wanted, body, err := prepare(req)
	if err != nil {
		return nil, err
	}
	c, err := wanted.Target.reopen(ctx, req.Output)
	if err != nil {
		return nil, err
	}
	wanted.Target = c.target
	existed, err := c.check(ctx, wanted)
	if err != nil {
		return nil, err
	}
	wait := cmp.Or(r.Wait, 2*time.Minute)
	if err := c.awaitPods(ctx, &req.Deployment, wait, req.Output); err != nil {
		return nil, err
	}
	err = c.publish(ctx, wanted)
	if err == nil {
		fmt.Fprintf(req.Output, "service %s in %s selects v%d\n", wanted.Name, c.target, req.Sequence)
		if body != nil {
			wanted.URL, err = c.findURL(ctx, body, wanted, wait, req.Output)
		}
	}
	if err != nil {
		if !existed {
			c.undo(ctx, wanted, req.Output)
		}
		return nil, err
	}
	encoded, err := json.Marshal(wanted)
	if err != nil {
		return nil, errs.New(errs.Internal, "encode the release's data: %w", err)
	}
	return &plugin.Released{URL: wanted.URL, Data: encoded}, nil
}

// prepare returns what to apply. For a rollback, that is what the deployment's last release has
// applied, and there is no body.
func prepare(req *plugin.ReleaseRequest) (*release, *ReleaseBody, error) {
	wanted := &release{}
	if req.Body == nil {
		if err := json.Unmarshal(req.Repeat, wanted); err != nil {
			return nil, nil, errs.New(errs.Internal, "decode the last release of v%d: %w", req.Sequence, err)
		}
		return wanted, nil, nil
	}
	body := &ReleaseBody{}
	if err := req.Body.Decode(body, nil); err != nil {
		return nil, nil, err
	}
	stored, err := decodeData(&req.Deployment)
	if err != nil {
		return nil, nil, err
	}
	wanted.Target = stored.Target
	if n := body.Namespace; n != "" && n != wanted.Target.Namespace {
		return nil, nil, errs.New(errs.Invalid,
			`use "kubernetes": v%d is in namespace %s, and its Service must be there too: `+
				`set namespace = %q in the deploy block`,
			req.Sequence, wanted.Target.Namespace, n)
	}
	kubeconfig, err := kubeconfigPath(req.App, body.Kubeconfig)
	if err != nil {
		return nil, nil, err
	}
	wanted.Target.Kubeconfig = cmp.Or(kubeconfig, wanted.Target.Kubeconfig)
	wanted.Target.Context = cmp.Or(body.Context, wanted.Target.Context)
	ports, err := body.ports(stored.Port)
	if err != nil {
		return nil, nil, err
	}
	wanted.Name = serviceName(req.App)
	wanted.Owner = owner(req.App)
	wanted.Service = body.service(&req.Deployment, ports)
	if body.Ingress != nil {
		wanted.Ingress = body.Ingress.object(&req.Deployment, ports[0]["port"])
	}
	return wanted, body, nil
}

// check returns an error if the Service or the Ingress exists and belongs to somebody else. It also reports whether the
// Service exists.
func (c *cluster) check(ctx context.Context, r *release) (existed bool, err error) {
	kinds := []resource{services}
	if r.Ingress != nil {
		kinds = append(kinds, ingresses)
	}
	for _, kind := range kinds {
		found, err := c.in(kind).Get(ctx, r.Name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return false, explain(ctx, "look for "+r.Name, err)
		}
		if other := found.GetAnnotations()[annotationApp]; other != r.Owner {
			return false, errs.New(errs.Conflict,
				"%s %s exists in %s and belongs to %s: use another namespace, or delete it",
				found.GetKind(), r.Name, c.target, cmp.Or(other, "somebody else"))
		}
		existed = existed || kind == services
	}
	return existed, nil
}

// publish applies the Service and the Ingress, or removes the Ingress of an earlier release.
func (c *cluster) publish(ctx context.Context, r *release) error {
	if r.Ingress != nil {
		// The Ingress is validated first: if it is refused, the Service must not have switched.
		if err := c.validate(ctx, ingresses, r.Ingress); err != nil {
			return err
		}
	}
	if _, err := c.apply(ctx, services, r.Service); err != nil {
		return err
	}
	if r.Ingress == nil {
		return c.remove(ctx, ingresses, r)
	}
	_, err := c.apply(ctx, ingresses, r.Ingress)
	return err
}

// undo removes what the first release of an app has made before it failed. DestroyRelease could not do that later,
// because a failed release has no data that says where its objects are.
func (c *cluster) undo(ctx context.Context, r *release, output io.Writer) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	if err := c.removeAll(ctx, r); err != nil {
		fmt.Fprintf(output, "service %s stays: %v\n", r.Name, err)
	}
}

// DestroyRelease implements plugin.ReleaseDestroyer.
func (Releaser) DestroyRelease(ctx context.Context, req *plugin.DestroyReleaseRequest) error {
	if len(req.Data) == 0 {
		return nil // No release has succeeded, and those that fail remove their own objects.
	}
	var wanted release
	if err := json.Unmarshal(req.Data, &wanted); err != nil {
		return errs.New(errs.Internal, "decode the release's data: %w", err)
	}
	c, err := wanted.Target.reopen(ctx, req.Output)
	if errs.Is(err, errs.NotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return c.removeAll(ctx, &wanted)
}

func (c *cluster) removeAll(ctx context.Context, r *release) error {
	if err := c.remove(ctx, ingresses, r); err != nil {
		return err
	}
	return c.remove(ctx, services, r)
}

// remove deletes the Service or the Ingress of an app, unless an object of that name belongs to another app.
// It is no error if the runner may not read Ingresses, because it cannot have made one then.
func (c *cluster) remove(ctx context.Context, kind resource, r *release) error {
	found, err := c.in(kind).Get(ctx, r.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) || (kind == ingresses && apierrors.IsForbidden(err)) {
		return nil
	}
	if err != nil {
		return explain(ctx, "look for "+r.Name, err)
	}
	if found.GetAnnotations()[annotationApp] != r.Owner {
		return nil
	}
	return c.delete(ctx, kind, r.Name)
}

package docker

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/moby/moby/api/types/mount"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// Unchanged implements plugin.Comparer. The caller has found that the request has the same plan as the current
// deployment.
func (Platform) Unchanged(ctx context.Context, current *plugin.Deployment, req *plugin.DeployRequest) (bool, error) {
	body, err := decodeBody(req)
	if err != nil {
		return false, err
	}
	data, err := decodeData(current.Data)
	if err != nil {
		return false, err
	}
	body.applyPlan(data)
	e, found, err := openInstances(ctx, current)
	if err != nil {
		return false, err
	}
	defer e.Close()
	if found == nil {
		return false, nil
	}
	labels := found.allLabels()
	if withoutShared(labels, labels) == "" && !req.KeepAddresses {
		return false, nil // A new version would not interrupt the current one.
	}
	// The output of the pull is held back, because the deployment that follows a change would print it again.
	var pullOutput strings.Builder
	if engine.HasOnlyTag(req.Artifact) {
		if _, _, err := e.Images.Refresh(ctx, req.Artifact, &pullOutput); err != nil {
			return false, err
		}
	}
	digest := settingsDigest(ctx, e, req, body, current.ID)
	if digest == "" || digest != labels[engine.LabelSettings] {
		return false, nil
	}
	fmt.Fprint(req.Output, pullOutput.String())
	return true, nil
}

func (s containerSet) allLabels() map[string]string { return s.list[0].Labels }

func (s service) allLabels() map[string]string { return s.Spec.Labels }

// settingsDigest returns a digest of the image and all settings of a deployment. It returns "" if the settings can
// change without a change in the project file. The deployment's ID serves as a salt, so that the digest does not help
// to guess the settings of other deployments.
func settingsDigest(ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body, id string) string {
	image := imageIdentity(ctx, e, req.Artifact)
	mounts, err := body.mounts(req.App)
	if image == "" || err != nil || len(body.baked) > 0 {
		return ""
	}
	for _, m := range mounts {
		inAppDir := m.Type == mount.TypeBind && isWithin(req.App.Dir, m.Source)
		if inAppDir && (m.ReadOnly || !isDirectory(m.Source)) {
			// The mount probably has settings, such as postgresql.conf, which programs read only when they start.
			return ""
		}
	}
	text, err := json.Marshal([]any{id, image, body, mounts, req.Settings, req.Entrypoint.Binary != nil})
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// imageIdentity returns the digest of an artifact's image, or "" if the engine does not have it yet.
func imageIdentity(ctx context.Context, e *engine.Engine, a *plugin.Artifact) string {
	if i := a.Image; i != nil && i.Digest != "" {
		return cmp.Or(i.Built, i.Digest)
	}
	name, err := engine.ImageName(a)
	if err != nil {
		return ""
	}
	found, err := e.ImageInspect(ctx, name)
	if err != nil {
		return ""
	}
	return found.ID
}

// isWithin reports whether a path is the directory or is below it.
func isWithin(dir, path string) bool {
	relative, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(relative)
}

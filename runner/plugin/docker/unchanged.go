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

	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
)

// Unchanged implements plugin.Comparer. The plans of both are the same.
func (Platform) Unchanged(ctx context.Context, current *plugin.Deployment, req *plugin.DeployRequest) (bool, error) {
	body, err := decode(req)
	if err != nil {
		return false, err
	}
	known, err := decodeData(current.Data)
	if err != nil {
		return false, err
	}
	body.use(known)
	e, found, err := open(ctx, current)
	if err != nil {
		return false, err
	}
	defer e.Close()
	if found == nil {
		return false, nil
	}
	labels := found.allLabels()
	if labels[labelExclusive] == "" {
		return false, nil
	}
	var said strings.Builder // a deployment says it again
	if engine.HasOnlyTag(req.Artifact) {
		if _, _, err := e.Images.Refresh(ctx, req.Artifact, &said); err != nil {
			return false, err
		}
	}
	if settings := settingsOf(ctx, e, req, body, current.ID); settings == "" || settings != labels[engine.LabelSettings] {
		return false, nil
	}
	fmt.Fprint(req.Output, said.String())
	return true, nil
}

func (s containerSet) allLabels() map[string]string { return s.list[0].Labels }

func (s service) allLabels() map[string]string { return s.Spec.Labels }

// settingsOf returns a digest of the image and all settings of a deployment. It is empty if they can change without a
// change in the project file. The deployment's ID makes it useless for guessing the settings of others.
func settingsOf(ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body, id string) string {
	image := imageIdentity(ctx, e, req.Artifact)
	mounts, err := body.mounts(req.App)
	if image == "" || err != nil {
		return ""
	}
	for _, m := range mounts {
		inside := m.Type == mount.TypeBind && within(req.App.Dir, m.Source)
		if inside && (m.ReadOnly || !isDirectory(m.Source)) {
			return "" // a file with settings, such as postgresql.conf, which programs only read when they start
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

func within(dir, path string) bool {
	relative, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(relative)
}

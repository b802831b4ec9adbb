package image

import (
	"encoding/json"
	"slices"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// Scratch returns an image without files for an operating system and architecture in Go's terms.
func Scratch(system, arch string) (v1.Image, error) {
	config, err := json.Marshal(v1.ConfigFile{
		OS:           system,
		Architecture: arch,
		Created:      v1.Time{Time: time.Unix(0, 0).UTC()},
		RootFS:       v1.RootFS{Type: "layers", DiffIDs: []v1.Hash{}},
	})
	if err != nil {
		return nil, err
	}
	return assemble(newManifest(), config, nil)
}

// Append returns the base image with another layer. CreatedBy is the layer's entry in the image's history. Settings
// replace fields of the configuration with which containers are started, such as "Entrypoint". All other fields stay,
// including those that this program does not know.
func Append(base v1.Image, added v1.Layer, createdBy string, settings map[string]any) (v1.Image, error) {
	manifest, err := base.Manifest()
	if err != nil {
		return nil, err
	}
	if manifest.MediaType, err = base.MediaType(); err != nil {
		return nil, err
	}
	layers, err := base.Layers()
	if err != nil {
		return nil, err
	}
	config, err := appendConfig(base, added, createdBy, settings)
	if err != nil {
		return nil, err
	}
	return assemble(manifest, config, append(slices.Clone(layers), added))
}

func appendConfig(base v1.Image, added v1.Layer, createdBy string, settings map[string]any) ([]byte, error) {
	raw, err := base.RawConfigFile()
	if err != nil {
		return nil, err
	}
	config, err := base.ConfigFile()
	if err != nil {
		return nil, err
	}
	id, err := added.DiffID()
	if err != nil {
		return nil, err
	}
	config.RootFS.DiffIDs = append(config.RootFS.DiffIDs, id)
	changes := map[string]any{"rootfs": config.RootFS}
	// Either each layer has an entry in the history, or no layer has.
	if len(config.History) > 0 || len(config.RootFS.DiffIDs) == 1 {
		changes["history"] = append(config.History, v1.History{Created: config.Created, CreatedBy: createdBy})
	}
	var current struct {
		Config json.RawMessage `json:"config"`
	}
	if err := json.Unmarshal(raw, &current); err != nil {
		return nil, err
	}
	changed, err := change(current.Config, settings)
	if err != nil {
		return nil, err
	}
	changes["config"] = json.RawMessage(changed)
	return change(raw, changes)
}

// change replaces fields of a JSON object, which may be missing.
func change(object json.RawMessage, fields map[string]any) ([]byte, error) {
	all := map[string]any{}
	if len(object) > 0 {
		var old map[string]json.RawMessage // Raw messages keep numbers and unknown fields as they are.
		if err := json.Unmarshal(object, &old); err != nil {
			return nil, err
		}
		for name, value := range old {
			all[name] = value
		}
	}
	for name, value := range fields {
		all[name] = value
	}
	return json.Marshal(all)
}

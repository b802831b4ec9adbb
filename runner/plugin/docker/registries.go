package docker

import (
	"context"

	"waypoint/runner/plugin/registry"
)

// RegistrySettings returns the engine's registry-mirrors and insecure-registries.
func (Images) RegistrySettings(ctx context.Context) (registry.Settings, error) {
	e, err := Connect(ctx)
	if err != nil {
		return registry.Settings{}, err
	}
	defer e.Close()
	info, err := e.Settings(ctx)
	if err != nil || info.RegistryConfig == nil {
		return registry.Settings{}, err
	}
	found := registry.Settings{Mirrors: info.RegistryConfig.Mirrors, InsecureNetworks: info.RegistryConfig.InsecureRegistryCIDRs}
	for host, index := range info.RegistryConfig.IndexConfigs {
		if index != nil && !index.Secure {
			found.InsecureHosts = append(found.InsecureHosts, host)
		}
	}
	return found, nil
}

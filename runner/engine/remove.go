package engine

import "context"

// RemoveAll stops and removes the containers and services with these labels.
func RemoveAll(ctx context.Context, e *Engine, labels map[string]string) error {
	services, err := e.Services(ctx, labels)
	if err != nil {
		return err
	}
	err = Each(services, func(s *Service) error {
		if s.Replicas() > 0 {
			if err := s.Stop(ctx); err != nil {
				return err
			}
		}
		return s.Remove(ctx)
	})
	if err != nil {
		return err
	}
	return RemoveLabeledContainers(ctx, e, labels)
}

// RemoveLabeledContainers stops and removes the containers with these labels, except for those of services.
func RemoveLabeledContainers(ctx context.Context, e *Engine, labels map[string]string) error {
	list, err := e.Containers(ctx, labels)
	if err == nil {
		err = e.StopContainers(ctx, list)
	}
	if err != nil {
		return err
	}
	return e.RemoveContainers(ctx, list)
}

package setup

import (
	"context"
	"fmt"
	"strings"
)

// BuilderPackages returns the packages, separated by spaces, that the machine's Docker lacks to build a Dockerfile. It
// returns "" for a machine without Docker or without APT.
func (s *System) BuilderPackages() string {
	if !s.platform.has("apt-get") {
		return ""
	}
	return strings.Join(s.docker.lacks, " ")
}

// InstallBuilder installs what the machine's Docker lacks now to build a Dockerfile. The engine keeps running.
func (h *Host) InstallBuilder(ctx context.Context) error {
	if _, err := h.Run(ctx, "install-builder.sh"); err != nil {
		return fmt.Errorf("install Docker's plugin buildx, which builds Dockerfiles: %w\nInstall docker-buildx "+
			"yourself, or docker-buildx-plugin if Docker is from its own repository", err)
	}
	return nil
}

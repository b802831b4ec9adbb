package setup

import (
	"context"
	"fmt"
	"strings"
)

// builderFunction prints the packages that an installed Docker lacks to build a Dockerfile.
//
// Since Docker 23, BuildKit needs the plugin buildx, which Ubuntu's docker.io only suggests. Since Debian 13, the command
// "docker" has a package of its own too. Docker's own packages have other names, and conflict with the distribution's.
const builderFunction = `
builder_packages() (
	cli=docker-cli buildx=docker-buildx
	if dpkg-query -W -f '${Status}\n' docker-ce docker-ce-cli 2>/dev/null | grep -q ' installed$'; then
		cli=docker-ce-cli buildx=docker-buildx-plugin
	fi
	command -v docker >/dev/null || { echo $cli $buildx; exit; }
	# The runner does not have root's own plugins, and the question must not start the engine.
	empty=$(mktemp -d) || exit 0
	DOCKER_CONFIG=$empty DOCKER_HOST=unix://$empty/none DOCKER_BUILDKIT=1 docker build --help \
		</dev/null >/dev/null 2>&1 || echo $buildx
	rm -rf "$empty"
)
`

const installBuilderScript = `
missing=$(builder_packages)
[ -n "$missing" ] || exit 0
logged apt-get update 2>/dev/null || true
set -- install --yes --no-remove --no-install-recommends $missing
if apt-get --simulate "$@" 2>/dev/null | grep -Eq '^Inst (docker\.io|docker-ce) '; then
	echo "$missing needs another Docker engine, whose installation would stop the containers" >&2
	exit 1
fi
logged apt-get "$@"
[ -z "$(builder_packages)" ] || { echo "$(command -v docker) does not build with $missing" >&2; exit 1; }`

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
	if _, err := h.Conn.Run(ctx, packageFunctions+builderFunction+installBuilderScript); err != nil {
		return fmt.Errorf("install Docker's plugin buildx, which builds Dockerfiles: %w\nInstall docker-buildx "+
			"yourself, or docker-buildx-plugin if Docker is from its own repository", err)
	}
	return nil
}

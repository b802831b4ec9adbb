# builder_packages prints the packages that an installed Docker lacks to build a Dockerfile. Since Docker 23, BuildKit
# needs the plugin buildx, which Ubuntu's docker.io only suggests. Since Debian 13, the command "docker" has a package
# of its own too. Docker's own packages have other names, and conflict with the distribution's.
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

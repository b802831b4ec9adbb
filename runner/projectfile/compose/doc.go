// Package compose translates the files of Docker Compose to a project file. The library compose-go reads and merges
// the files. The values of variables stay out of the translation, which refers to variables of its own instead.
// Each line of the translation has an origin in the Compose files, at which its mistakes are reported.
//
// It must not evaluate project files, nor read the environment of its process.
//
// # What the attributes of a service become
//
//   - "image": The builder "docker-ref". If another service builds this image, the app gets that service's build
//     instead.
//   - "pull_policy": The pull policy. "if_not_present" means "missing", "refresh" means "always", and "build" means
//     "never". Where a service with data has none, "waypoint init" writes "missing".
//   - "build", with "context", "dockerfile", "args", "target", "secrets", "ssh", "network", "extra_hosts", caches and
//     platforms: The builder "docker". The image is not pushed.
//   - "command", "entrypoint", "user", "read_only", "labels", "restart": The attributes with these names in the
//     platform "docker".
//   - "environment", "env_file": "static_environment", which "waypoint config set" overrides.
//   - "healthcheck": The "health" block. The time that the app may take to start is "start_period" + "retries" ×
//     "interval", and at least 3 minutes. A migration gets longer.
//   - "depends_on", "links": "depends_on", or "optional_depends_on" with "required: false". A service that another
//     waits for with "service_completed_successfully" becomes a task. "restart: true" and "links" also become
//     "restart_with", as do all dependencies of nginx, OpenResty, HAProxy, Varnish and Apache.
//   - No "restart", or "no" or "on-failure": "may_exit", unless the service has a URL or runs a known database. If it
//     has no ports either, the limit of "on-failure:3" or "max_attempts" becomes "max_restarts". Servers are always
//     started again.
//   - "volumes": "volumes" for named and anonymous volumes, "volume_subpaths" for their "subpath", "external_volumes"
//     for volumes that are external or set their own "name", and "binds" for paths on the host and for volumes with the
//     driver option "o: bind".
//   - "volumes_from": The mounts that the other service lists, but no further "VOLUME" of its image. Unlike Docker
//     Compose, Waypoint respects ":ro" here.
//   - "tmpfs": "scratch_path".
//   - "secrets", "configs": Configuration files, for which the app waits before it starts. A file becomes a bind
//     instead if its target is outside of "/run/secrets", if it is not text, or if it has more than 64 KiB.
//   - "networks": The project's network. If some services have no network in common, or have only "internal" networks,
//     the networks become "segments" and "internal_segments". External networks become "networks".
//   - "network_mode": "service:NAME" becomes "network_of", "host" becomes "host_network", and "none" becomes an
//     internal segment for the app alone.
//   - "devices", "gpus", reserved GPUs, "runtime: nvidia", "privileged", "pid: host", "ipc: host": Attributes of the
//     "machine" block, which make the app standalone. Like a mount of the Docker socket, they need an allowance.
//   - The constraints of "deploy.placement": "placement", for "node.labels.KEY", "node.hostname" and "node.role". The
//     labels are those of "waypoint machine label".
//   - "container_name", "hostname", aliases in "networks" and "links": "aliases", which apply in all networks of the
//     app.
//   - "scale", "deploy.replicas": "replicas".
//   - "cpus", "mem_limit", "deploy.resources.limits": "resources".
//   - "mem_reservation", "deploy.resources.reservations.memory": "memory_reservation".
//   - "working_dir", "extra_hosts", "dns", "dns_search", "dns_opt", "group_add", "stop_signal", "stop_grace_period",
//     "cap_add", "cap_drop", "no-new-privileges", "sysctls", "ulimits", "pids_limit", "shm_size": Attributes of the
//     "container" block.
//   - "ports", "expose": The "url" block and "port" blocks.
//   - "init", "attach": Nothing, because Waypoint does not need them.
//
// # Attributes that get a warning
//
// These attributes have no effect:
//
//   - "logging", "develop", "tty", "stdin_open", "annotations", "label_file" and "pull_refresh_after";
//   - "pull_policy" for an image that the project builds;
//   - "platform" in a service without "build";
//   - reservations of CPUs, "cpu_shares", "cpuset", "blkio_config", and the settings for swap and the OOM killer;
//   - the details of update and restart policies;
//   - "domainname", "userns_mode", "network_mode: bridge", the preferences of a placement, and the "ipam" of a network;
//   - the options of "tmpfs", SELinux labels, and "nocopy";
//   - a "security_opt" that lifts a restriction, unless the app is standalone.
//
// # What the parts of a Coolify template become
//
//   - "SERVICE_URL_NAME_3000" or "SERVICE_FQDN_NAME_3000" in "environment": A URL for the service that leads to port
//     3000. Without a number, the port is taken from "expose", "ports", the comment "# port:" or the health check, and
//     is otherwise 80.
//   - "${SERVICE_URL_NAME}", "${SERVICE_FQDN_NAME}": That URL, and its host. A number in the name matters only if the
//     service claims the name for several ports.
//   - "SERVICE_PASSWORD_*", "SERVICE_PASSWORDWITHSYMBOLS_*", "SERVICE_USER_*", "SERVICE_LOWERCASEUSER_*",
//     "SERVICE_BASE64_*", "SERVICE_REALBASE64_*", "SERVICE_HEX_*", "SERVICE_SUPABASEANON_*",
//     "SERVICE_SUPABASESERVICE_*": A generated variable. A length may follow the kind, as in "SERVICE_PASSWORD_64_DB".
//   - "SERVICE_NAME_*": The name of that service.
//   - "${NAME:-value}" or "${NAME:?value}" as a whole value in "environment": The value wherever the variable is used.
//     Of several such defaults, the first one counts.
//   - "# port:" in a template that asks for no URL: A URL for the first service, unless a service publishes that port.
//   - A volume that is not declared: A volume.
//   - A bind with "content": An executable file.
//   - "is_directory", "exclude_from_hc": A directory that is created, and a service that may end. Other services
//     without "restart" are always restarted.
//
// # What the parts of a Dokploy template become
//
//   - "[[config.domains]]": A URL for the service. The variable in "host" has the host of that URL.
//   - "${password}", "${base64}", "${hash}", "${uuid}", "${jwt}", "${username}", "${timestamp}": A generated variable,
//     named after its entry in "[variables]" or "env".
//   - "${email}", "${randomPort}", "${APP_NAME}": A generated name at "example.com", a fixed port from 20000 to 29999,
//     and the project's name.
//   - "env": The values of the Compose file's variables, and the content of "env_file: .env". Your own ".env" overrides
//     them.
//   - "[[config.mounts]]" with "filePath": A file, wherever the Compose file mounts it from "../files".
//
// A helper comes before a fixed value of the same name: "${password}" is generated even if "[variables]" has password =
// "changeme". A backslash that begins no escape sequence stays, as in "\$". The line ends of Windows become those of
// Linux.
//
// Other binds from "../files" move to the directory "files" in the project. The network "dokploy-network" becomes the
// project's network.
//
// # Both kinds of templates
//
// The files of a template become configuration files in "waypoint.hcl", of at most 64 KiB each. If a file is mounted
// without ":ro", the app's changes to it last. Unless the file is in a volume already, the app gets the volume
// "APP-kept-files" for that, so its old version stops before the new one starts. If the app never changes the file, you
// can remove that volume and "keep_files" from "waypoint.hcl".
//
// Changes do not last for a script that is mounted by itself, or in a service with several replicas. Two services that
// mount the same single file do not see each other's changes.
//
//   - "http://HOST" and "https://HOST" with the host of an app become the app's real URL, with its scheme and port.
//   - If a template requires a variable but leaves it empty, as with "${NAME:?}", "init" asks you to set it before
//     "up".
//   - A volume belongs to the project even if it has a "name", unless it is "external".
//   - If a template has domains for several ports of a service, each port gets a URL with a host of its own. As in
//     Coolify, so do the ports of MinIO, Logto and Garage, whose variables get those URLs.
//   - Ports at which anybody could manage a service stay private: those of IPFS, Caddy, Docker, Envoy, Kong, Hydra and
//     Kratos.
//   - If a service is to get only a path of another service's host, it gets a URL of its own. "init" prints the command
//     that adds the path.
//   - Generated values and URLs are not known before "up", so they cannot be part of a port, a path or the name of a
//     network or volume.
//
// # Services that become databases
//
//   - The database runs the official image with Debian, also in place of one with Alpine. Of the tag it keeps the major
//     version of PostgreSQL, and the major and minor version of Redis. A tag without a number becomes PostgreSQL 18 or
//     Redis 8.
//   - Settings in the "command", such as "-c max_connections=200" or "--maxmemory 256mb", become "parameters". Limits
//     of CPU and memory become "resources".
//   - The user of PostgreSQL is a superuser, as in the official image. The user of Redis may not run administrative
//     commands such as "CONFIG", and Redis always writes its data to disk.
//   - Its port is not published. Use "waypoint database connect".
//   - Every app of the project can reach the database, and gets its URL with the password in a variable such as
//     "MANAGED_DB_URL".
//   - "depends_on" is not needed for it, because "waypoint up" starts databases before all apps.
//
// No service is converted if the networks of the remaining services keep them apart, or away from the outside. A
// database is only on the network that all apps share.
//
// The block names the volumes of the former service in "former_volumes". "waypoint up" refuses to create the database
// while it finds one of them among the volumes of the workspace. In the default workspace, it also looks in its Docker
// engine for what Docker Compose has left of the service. It cannot see data on other machines.
package compose

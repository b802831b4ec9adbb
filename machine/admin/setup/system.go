package setup

import (
	"cmp"
	"encoding/json"
	"encoding/pem"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"waypoint/api/versionpb"
	"waypoint/cluster/datadir"
	"waypoint/errs"
	"waypoint/protocol"
)

// System is what a shell finds out about a machine.
type System struct {
	Name string // the host name, unless the runner's configuration names the machine
	ID   string // the content of /etc/machine-id
	Arch string // as Go names it

	Program  string           // the path of the installed waypoint, or ""
	Build    *versionpb.Build // of that program; nil if it does not say
	Packaged bool             // that program belongs to the Debian package

	DataDir string        // of the server
	Node    *datadir.Node // It is nil if the data directory holds no server.

	Server, Runner, Service Unit
	// Store is the directory that holds the machine's volumes with copies. It is "" if the machine never had any.
	Store string

	platform platform
	docker   engine
	data     serverData
	// serverConfig and runnerConfig are the shipped files if the machine has none.
	serverConfig, runnerConfig *config
	runnerLogin, serviceLogin  storedLogin
	// firstStart is "bootstrap" or "join" if an earlier run has begun the server's first start, and not finished it.
	firstStart string
	moveTodo   string // the content of moveFile
	// volumeDir is the machine service's directory on btrfs, or "".
	volumeDir string
}

// Unit is the state of a systemd unit.
type Unit struct {
	Installed, Enabled bool
	Active             bool // It runs or is starting.
	ready              bool
}

// platform describes the operating system.
type platform struct {
	kernel       string // "Linux"
	name         string // of the distribution
	systemd      bool
	commands     []string // those of inspect.sh that are installed
	certificates bool     // the system has the certificates of public authorities
	lacksBtrfs   bool     // the kernel has no btrfs, or is too old for a store of volumes
	// unfinishedPackages is true if dpkg was interrupted, or is running.
	unfinishedPackages bool
	firewall           string // "ufw" or "firewalld" if that is active
	rejectsMesh        bool   // the rules of iptables let no packet of the mesh in
	savedRules         string // the file from which those rules are loaded at boot, or ""
	// freeForData and freeForPrograms are the free bytes for /var/lib and for /usr/local.
	freeForData, freeForPrograms uint64
}

func (p platform) has(command string) bool { return slices.Contains(p.commands, command) }

// engine describes Docker.
type engine struct {
	unit       Unit
	substitute string // what provides the command "docker", if that is Podman or a snap
	swarmFiles bool   // the engine has the files of a member of a swarm
	nftables   bool   // its firewall backend is nftables, now or after its next start
	info       engineInfo
	lacks      []string // the packages without which it builds no Dockerfile
}

// engineInfo is a part of the output of "docker info".
type engineInfo struct {
	LiveRestoreEnabled  bool
	FirewallBackend     struct{ Driver string } // such as "iptables" or "nftables+firewalld"
	DefaultAddressPools []struct{ Base string }
	Swarm               struct {
		LocalNodeState   string
		NodeAddr         string
		ControlAvailable bool
		RemoteManagers   []swarmManager
		Cluster          struct{ DefaultAddrPool []netip.Prefix }
	}
}

type swarmManager struct{ NodeID string }

// sharesManager reports whether two engines are in the same swarm. A worker does not know the ID of its swarm.
func (e engine) sharesManager(other engine) bool {
	return slices.ContainsFunc(e.info.Swarm.RemoteManagers, func(manager swarmManager) bool {
		return slices.Contains(other.info.Swarm.RemoteManagers, manager)
	})
}

func (e engine) inSwarm() bool {
	return !slices.Contains([]string{"", "inactive"}, e.info.Swarm.LocalNodeState)
}

// serverData describes the server's data directory.
type serverData struct {
	files     []string
	pending   string // the operation that has not finished
	addresses datadir.Addresses
	cas       []string // the fingerprints of the cluster's authorities, beginning with the current one
}

// storedLogin is what an environment file says about a cluster, without the secret of its token.
type storedLogin struct {
	present     bool
	ca, tokenID string // Each is "" if it is unknown.
}

// values are the lines of a script's output by their keys.
type values map[string][]string

func parseValues(output string) values {
	v := values{}
	for line := range strings.Lines(output) {
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		v[key] = append(v[key], value)
	}
	return v
}

func (v values) text(key string) string { return strings.Join(v[key], "\n") }

func (v values) has(key string) bool { return len(v[key]) > 0 }

// decode reads JSON. It leaves the target as it is if the text is missing or damaged.
func (v values) decode(key string, target any) { _ = json.Unmarshal([]byte(v.text(key)), target) }

func (v values) kibibytes(key string) uint64 {
	n, _ := strconv.ParseUint(v.text(key), 10, 64) // What df does not know counts as full.
	return n << 10
}

func (v values) unit(key string) Unit {
	properties := parseValues(v.text(key))
	state := properties.text("ActiveState")
	return Unit{
		Installed: properties.text("LoadState") == "loaded",
		Enabled:   properties.text("UnitFileState") == "enabled",
		Active:    slices.Contains([]string{"active", "activating", "reloading"}, state),
		ready:     state == "active",
	}
}

func (v values) login(key string) (login storedLogin) {
	for _, line := range v[key] {
		kind, value, _ := strings.Cut(line, " ")
		switch kind {
		case "ca":
			login.ca = strings.Trim(value, "\"' \r")
		case "id", "token":
			login.present, login.tokenID = true, value
		}
	}
	return login
}

func parseSystem(output string) (*System, error) {
	v := parseValues(output)
	s := &System{
		ID:       v.text("id"),
		Arch:     goArch(v.text("cpu")),
		Program:  v.text("program"),
		Packaged: v.has("packaged"),
		Server:   v.unit("server"),
		Runner:   v.unit("runner"),
		Service:  v.unit("service"),
		platform: platform{
			kernel:             v.text("kernel"),
			name:               cmp.Or(v.text("distribution"), v.text("kernel")),
			systemd:            v.has("systemd"),
			commands:           v["command"],
			certificates:       v.has("certificates"),
			lacksBtrfs:         v.has("lacksBtrfs"),
			unfinishedPackages: v.has("unfinishedPackages"),
			firewall:           v.text("firewall"),
			rejectsMesh:        rejectsMesh(v["inputRules"]),
			savedRules:         v.text("savedRules"),
			freeForData:        v.kibibytes("freeForData"),
			freeForPrograms:    v.kibibytes("freeForPrograms"),
		},
		docker: engine{
			unit: v.unit("docker"), substitute: v.text("dockerSubstitute"), swarmFiles: v.has("swarmFiles"),
		},
		runnerLogin:  v.login("runnerLogin"),
		serviceLogin: v.login("serviceLogin"),
		firstStart:   v.text("firstStart"),
		moveTodo:     v.text("moveTodo"),
		volumeDir:    v.text("volumeDir"),
		Store:        v.text("store"),
	}
	v.decode("dockerInfo", &s.docker.info)
	s.docker.nftables = v.has("dockerNftables") || strings.HasPrefix(s.docker.info.FirewallBackend.Driver, "nftables")
	if s.docker.unit.Installed && s.docker.substitute == "" {
		s.docker.lacks = strings.Fields(v.text("dockerLacks"))
	}
	s.Build, _ = parseBuild(v.text("build")) // A broken program must not keep a new one from being installed.

	var err error
	if s.serverConfig, err = parseConfig(serverConfig, v["serverConfig"]); err != nil {
		return nil, errs.New(errs.Invalid, "%w: correct the file", err)
	}
	if s.runnerConfig, err = parseConfig(runnerConfig, v["runnerConfig"]); err != nil {
		return nil, errs.New(errs.Invalid, "%w: correct the file", err)
	}
	s.DataDir = cmp.Or(s.serverConfig.values["data_dir"], defaultDataDir)
	s.Name = cmp.Or(s.runnerConfig.values["host"], v.text("name"))
	if !s.runnerLogin.present && s.runnerConfig.values["token"] != "" {
		s.runnerLogin = storedLogin{present: true, ca: s.runnerConfig.values["ca"]}
	}
	return s, nil
}

func (s *System) parseData(output string) {
	v := parseValues(output)
	var node datadir.Node
	v.decode("node.json", &node)
	if node.ClusterID != "" {
		s.Node = &node
	}
	var pending datadir.Pending
	v.decode("pending.json", &pending)
	s.data = serverData{files: v["files"], pending: pending.Operation}
	v.decode("addresses.json", &s.data.addresses)
	_, rest := pem.Decode([]byte(v.text("node.crt"))) // The first certificate is the server's own.
	for {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil {
			return
		}
		s.data.cas = append(s.data.cas, protocol.Fingerprint(block.Bytes))
	}
}

// goArch translates the output of "uname -m".
func goArch(cpu string) string {
	names := map[string]string{"x86_64": "amd64", "aarch64": "arm64", "armv7l": "arm", "i686": "386"}
	return cmp.Or(names[cpu], cpu)
}

// inUse reports whether the machine has a server or a runner, whose programs only an upgrade may replace.
func (s *System) inUse() bool { return s.Node != nil || s.runnerLogin.present }

// hostOf returns the IP address in a text of the form "host:port". It is invalid if the text names no single address.
func hostOf(hostPort string) netip.Addr {
	parsed, err := netip.ParseAddrPort(hostPort)
	if err != nil || parsed.Addr().IsUnspecified() {
		return netip.Addr{}
	}
	return parsed.Addr().Unmap()
}

package imports

// libraries are the modules of others that are used at all.
func libraries() []library {
	return []library{
		{"github.com/mholt/acmez/v3", "orders certificates from ACME servers"},
		{"go.etcd.io/bbolt", "options of the file that holds the Raft log"},
		{"github.com/chromedp/chromedp", "drives a browser, in tests"},
		{"github.com/chromedp/cdproto", "its messages"},
		{"github.com/mitchellh/cli", "subcommands and their help"},
		{"github.com/posener/complete", "shell completion, through cli"},
		{"github.com/containerd/errdefs", "kinds of errors of Docker engines"},
		{"github.com/google/go-containerregistry", "container images and registries"},
		{"golang.org/x/crypto", "XChaCha20-Poly1305 and SSH, which the standard library lacks"},
		{"github.com/zclconf/go-cty", "the values of HCL"},
		{"github.com/zclconf/go-cty-yaml", "these values as YAML"},
		{"github.com/johannesboyne/gofakes3", "an S3 store, in tests"},
		{"github.com/aws/aws-sdk-go-v2", "only the signatures of requests to S3 stores"},
		{"github.com/aws/smithy-go", "the escaping of paths that these signatures need"},
		{"filippo.io/age", "encrypts objects in the cluster's bucket, in a format that a standard tool reads"},
		{"github.com/miekg/dns", "the messages and the server of the cluster's zone"},
		{"github.com/libdns/cloudflare", "DNS records at Cloudflare"},
		{"github.com/libdns/libdns", "the types of those records"},
		{"github.com/hanwen/go-fuse/v2", "file systems that fail on command, in tests"},
		{"google.golang.org/grpc", "every call between processes"},
		{"github.com/hashicorp/go-hclog", "the logger that Raft and gossip want"},
		{"github.com/hashicorp/hcl/v2", "project files"},
		{"k8s.io/client-go", "calls of Kubernetes clusters: only the dynamic client, the others are big"},
		{"k8s.io/api", "the types of Kubernetes' objects, in tests"},
		{"k8s.io/apimachinery", "what the client needs, and errors of clusters"},
		{"github.com/agext/levenshtein", "which known name a misspelled one may mean; HCL needs it too"},
		{"github.com/hashicorp/memberlist", "gossip"},
		{"github.com/moby/moby/client", "calls of Docker engines"},
		{"github.com/moby/moby/api", "their messages"},
		{"golang.org/x/net", "domains with letters that are not ASCII; tokens in headers; frames of HTTP/2, in benchmarks"},
		{"github.com/summerwind/h2spec", "the conformance cases of HTTP/2, in tests"},
		{"github.com/letsencrypt/pebble/v2", "an ACME server, in tests"},
		{"github.com/anishathalye/porcupine", "checks histories for linearizability"},
		{"github.com/prometheus/client_golang", "metrics, and the format in which Prometheus reads them"},
		{"github.com/prometheus/common", "writes those metrics as text, for bug reports"},
		{"github.com/prometheus/client_model", "the values of those metrics, for the history of requests"},
		{"google.golang.org/protobuf", "everything that is sent or stored"},
		{"github.com/pires/go-proxyproto", "what load balancers say about clients"},
		{"github.com/hashicorp/raft-boltdb/v2", "the Raft log on disk"},
		{"github.com/hashicorp/raft-wal", "the Raft log in files of its own"},
		{"github.com/hashicorp/raft", "replication"},
		{"pgregory.net/rapid", "property tests"},
		{"github.com/google/shlex", "commands as people type them in the web UI; the settings of members of databases"},
		{"golang.org/x/sys", "system calls that package syscall lacks"},
		{"golang.org/x/term", "raw terminals"},
		{"github.com/oklog/ulid/v2", "identifiers that know their birth time"},
		{"github.com/compose-spec/compose-go/v2", "the files of Docker Compose, read as it does"},
		{"github.com/sirupsen/logrus", "only to silence compose-go, which logs parts of values"},
		{"github.com/coreos/go-oidc/v3", "discovery of OpenID Connect providers, and their ID tokens"},
		{"github.com/go-webauthn/webauthn", "verifies the registrations and logins of passkeys"},
		{"golang.org/x/oauth2", "authorization codes and PKCE"},
		{"golang.org/x/text", "normalizes the paths below an exception of a login, as apps may"},
		{"golang.org/x/time", "token buckets"},
		{"github.com/oauth2-proxy/mockoidc", "an OpenID Connect provider, in tests"},
		{"github.com/golang-jwt/jwt/v5", "the claims of its users"},
		{"github.com/Masterminds/semver/v3", "the ranges of versions in package.json, pyproject.toml and composer.json"},
		{"github.com/docker/go-units", "sizes such as 256MB"},
		{"github.com/BurntSushi/toml", "the files of buildpacks, such as project.toml"},
		{"github.com/opencontainers/image-spec", "the platforms that the client of Docker engines takes"},
		{"github.com/coder/websocket", "the WebSockets of the web UI"},
		{"go.yaml.in/yaml/v2", "limits on what a YAML document results in, which cty-yaml lacks; the Kubernetes client needs it too"},
		{"go.yaml.in/yaml/v4", "the lines of attributes in Compose files, which compose-go reads with it too"},
		{"github.com/klauspost/compress", "compression of snapshots, job output and answers at URLs"},
		{"go.opentelemetry.io/proto/otlp", "reads what drains send by OTLP, in tests"},
		{"github.com/hiddeco/sshsig", "the signatures of ssh-keygen, for the list of releases"},
		{"github.com/netresearch/go-cron", "cron expressions: the maintained fork of robfig/cron"},
		{"github.com/GehirnInc/crypt", "the hashes that htpasswd makes besides bcrypt, among them its default"},
		{"golang.zx2c4.com/wireguard/wgctrl", "configures WireGuard, in the kernel or in a process"},
		{"golang.zx2c4.com/wireguard", "WireGuard for kernels that have none"},
		{"github.com/vishvananda/netlink", "the interface and the address of the mesh, and routes in containers"},
		{"github.com/vishvananda/netns", "names the network namespace of a container for netlink"},
	}
}

// bans are the boundaries of the design that the compiler does not know.
func bans() []ban {
	const (
		// features are the packages of internal that do I/O for one feature. The lowest layers may not use them.
		features    = " internal/bucket internal/git internal/githost internal/sso internal/subprocess internal/upload "
		notFeatures = " -internal/bucket -internal/git -internal/githost -internal/sso -internal/subprocess -internal/upload "
		// aboveBase is the module without the packages that every layer may use.
		aboveBase = "* -api -errs -internal -protocol -version" + features
		// serverParts are the packages that package agent assembles, except for those that serve operators.
		serverParts    = " agent/archiver agent/edge agent/leader agent/schedules "
		notServerParts = " -agent/archiver -agent/edge -agent/leader -agent/schedules "
		declare        = ": declare the few methods that it needs as an interface"
	)
	return []ban{
		{"api", "* -api", "messages know no code"},
		{"errs internal protocol version" + notFeatures, aboveBase, "a package that every layer uses knows no layer"},
		{
			"internal -internal/access -internal/advice -internal/allowance -internal/backup -internal/bulk -internal/link -internal/logs " +
				"-internal/filetree -internal/jobkind -internal/sendstream -internal/snippet -internal/sockopt -internal/token" + notFeatures,
			"* -internal internal/access internal/backup internal/logs" + features,
			"the small tools know nothing of Waypoint",
		},
		{"internal", "* -api -errs -internal -protocol -version", "shared libraries do not know who uses them"},
		{"internal/sso", aboveBase, "it knows providers and rules, not the cluster"},

		{"fsm", aboveBase + "-fsm/state google.golang.org/grpc net -net/netip os", "the state machine does no I/O"},
		{"fsm", "crypto/rand math/rand", "nodes would differ: callers make ids before the command is sent"},
		{"cluster", aboveBase + "-cluster -fsm/state", "the cluster does not know what commands mean, nor who serves it"},
		{
			serverParts + "database/lock rpc/session",
			"client cluster fsm -fsm/state rpc -rpc/diagnosis -rpc/session",
			"it does not know how commands reach the cluster" + declare,
		},
		{"rpc -rpc/session", "agent cluster database/lock", "a service can be tested and read alone" + declare},
		{
			"* -agent/web/metrics -cluster -fsm fsm/state -rpc/rpctest -test",
			"github.com/hashicorp/raft github.com/hashicorp/memberlist",
			"Raft and gossip stay behind package cluster",
		},

		{"database", "client cluster fsm -fsm/state rpc runner", "engines only configure their tools, and servers run the rest" + declare},
		{
			"cmd/waypoint-member database/supervisor",
			"* -database/supervisor -internal/clock -internal/diskspace -internal/task google.golang.org",
			"each member of a database runs this program, and the API would double its size",
		},
		{"client", aboveBase + "-client", "a client knows only the API"},
		{"runner/projectfile", aboveBase + "-runner/projectfile google.golang.org/grpc", "project files know neither the cluster nor plugins"},
		{
			"runner/engine runner/plugin",
			"* -errs -internal internal/access internal/backup internal/logs" + features +
				"-internal/subprocess -runner/engine -runner/plugin",
			"all that a plugin needs is in its request",
		},
		{"runner/job", "runner -runner/job -runner/plugin", "what all stages share does not know what they do"},
		{
			"runner/data",
			"api/deploymentpb api/updatepb runner -runner/bucket -runner/data -runner/databases -runner/engine -runner/job -runner/plugin " +
				"runner/plugin/docker -runner/projectfile -runner/recipe -runner/savedimage -runner/volumes",
			"it knows no deployments: its caller stops and starts the apps, in a data.Frame",
		},
		{"runner/databases runner/volumes", "runner/data", "a swap does not know its driver"},
		{"runner agent/web/ui", "agent/leader cluster fsm rpc", "it is a client, with the rights of its token"},
		{"machine", "cluster -cluster/datadir database fsm rpc -rpc/names", "it reaches the cluster only as a client"},
		{"machine -machine/admin command/daemon", "machine/admin", "only the admin's computer has the SSH keys"},
		{"machine/btrfs", "* -errs -internal -machine/btrfs", "the store knows files, not the cluster"},
		{"* -cmd -command -machine -test", "machine", "servers and runners must not do what needs root or ssh"},

		{"* -agent -cmd -command -runner -test", "agent command runner", "processes use the parts, not the other way around"},
		{serverParts, "agent" + notServerParts + "command runner", "a server uses its parts, not the other way around"},
		{"runner", "agent command", "a runner is a process of its own"},
		{
			"* -command command/agentfile command/cli command/contexts command/daemon command/machine command/manual " +
				"command/oldhost command/operator command/output",
			"docs",
			"each change to a page compiles its importers again",
		},
		{"* -cmd -entrypoint -test", "entrypoint", "the entrypoint is a program of its own"},
		{"* -rpc/rpctest -scripts -test", "internal/git/gittest internal/protofuzz internal/wait machine/btrfs/btrfstest rpc/rpctest test", "it is for tests"},
		{"* -internal/git/gittest -machine/btrfs/btrfstest -test", "internal/need", "it is for tests"},
	}
}

// entrypointPackages are the folders of this module that waypoint-entrypoint may reach.
func entrypointPackages() []string {
	return []string{"api", "client", "cmd/waypoint-entrypoint", "entrypoint", "errs", "protocol", "version"}
}

// entrypointLibraries are the packages of internal that waypoint-entrypoint may reach, without those below them.
func entrypointLibraries() []string {
	return []string{
		"amount", "backoff", "clock", "environ", "handoff", "ids", "liveness", "logonce", "logs", "loopback", "pid1",
		"serverlist", "procgroup", "resume", "signals", "sockopt", "splice", "task", "terminal", "window", "filetree",
		"sendstream", "census", "pace", "restartmark",
	}
}

// entrypointModules are the modules that waypoint-entrypoint may reach: its
// own libraries and what those need.
func entrypointModules() []string {
	return []string{
		"github.com/fatih/color", // hclog
		"github.com/hashicorp/go-hclog",
		"github.com/mattn/go-colorable", // hclog
		"github.com/mattn/go-isatty",    // hclog
		"github.com/oklog/ulid/v2",
		"golang.org/x/net", // grpc
		"golang.org/x/sys",
		"golang.org/x/text",                         // grpc
		"google.golang.org/genproto/googleapis/rpc", // grpc
		"google.golang.org/grpc",
		"google.golang.org/protobuf",
	}
}

// entrypointNever are standard packages that would make waypoint-entrypoint
// big, or able to do what it promises not to do.
func entrypointNever() map[string]string {
	return map[string]string{
		"text/template": "a megabyte that nothing needs",
		"html/template": "a megabyte that nothing needs",
		"expvar":        "it serves HTTP",
	}
}

// longFiles are files that may have more lines than others, and why.
func longFiles() map[string]string {
	return map[string]string{}
}

// longFunctions are functions that may have more lines than others, and why.
// They are named folder.Function or folder.Type.Method.
func longFunctions() map[string]string {
	return map[string]string{}
}

// manyFields are types that may have more fields than others, and why.
func manyFields() map[string]string {
	return map[string]string{
		"agent.Agent":                "a field for each part of a server",
		"agent.Config":               "a field for each setting of a server",
		"agent/edge.Config":          "what a server plugs into its URL service",
		"cluster.Config":             "the settings of a node, and what its caller plugs in",
		"fsm/state.tables":           "a field for each table",
		"machine.Service":            "a field for each part of the service, and for each channel between them",
		"machine/admin/setup.System": "a field for each fact that one script finds on a machine",

		"entrypoint/child.Config":       "the command, and each channel and function that connects its supervisor",
		"runner.Runner":                 "what its attempts share, and the state of its connection",
		"runner/plugin/docker.Body":     "a field for each attribute of its block",
		"runner/plugin.DeployRequest":   "all that a platform knows, because it may ask nobody",
		"runner/projectfile.App":        "a field for each block of an app, and for what its workspace overrides",
		"runner/projectfile.Options":    "a field for each way in which jobs read a project file",
		"runner/projectfile.Project":    "a field for each kind of block, and for each finding about the file",
		"runner/projectfile.partsBlock": "a field for each attribute and block of an app",
		"runner/projectfile.urlBlock":   "a field for each attribute of its block",
	}
}

// manyMethods are types that may have more methods than others, and why.
func manyMethods() map[string]string {
	return map[string]string{
		"agent.Agent":                          "a method that makes each part of a server, and those by which the parts call each other",
		"agent/edge.Edge":                      "the steps of a request share its routes and settings; few of the methods are exported",
		"rpc/diagnosis/problems.scan":          "a method for each thing that can have a problem, in a file for each kind",
		"cluster/consensus.Consensus":          "all that a node asks of the cluster, whichever node leads",
		"cluster/datadir.Dir":                  "a method to read or write each file of the data directory",
		"fsm/state.Tx":                         "one place to read all tables; each table's queries are in its own file",
		"fsm/state.WriteTx":                    "state.Tx, and its changes",
		"fsm.op":                               "state.WriteTx, and the command that it applies",
		"machine/btrfs.Volume":                 "one place knows the directory of a volume: its live files, snapshots and asides",
		"runner/databases/containers.Database": "a method for each thing that a job does with the members and proxies of a database",
		"test/githost.exchange":                "a method for each call of the APIs that it stands in for, with the Host that it embeds",
		"test/hosts.Lab":                       "all that a test does with its machines, its laptop and its stranger",
		"rpc/cluster.Service":                  "a method for each call about the servers; each subject has its own file",
		"rpc/machine.handlers":                 "a method for each call about machines; each subject has its own file",
		"rpc/node.Service":                     "a method for each call that nodes make to each other",
		"rpc/deployment.Service":               "a method for each call about builds, deployments, releases and instances",
		"rpc/rpctest.Fixture":                  "what the tests of all services need of a node",
		"rpc/session/instance.Registry":        "one mutex guards all that a node knows of its instances; each job has its own file",
		"runner/databases.target":              "the steps that all jobs take on one database; each kind of job has its own file",
		"test/clitest.Fixture":                 "what the tests of all commands need, with the cli.Env that it embeds",
		"test/sessiontest.Node":                "what a node does with instances, and with their exec sessions",

		"runner/engine.Engine":               "one connection, with each call that adds something to that of Docker's client",
		"runner.deployStage":                 "the longest stage, with what it embeds: its app, its project file and its job",
		"runner/projectfile/compose.coolify": "most of them it embeds from the reader of Compose files",
		"runner/projectfile/compose.service": "one for each group of a service's attributes, and its translator's",
		"runner/projectfile/eval.Evaluator":  "most implement one function of expressions, and share its budget",

		"runner/projectfile/starter.server":  "the steps that frameworks combine into one plan; each language has its own file",
		"runner/projectfile/starter.sources": "a method for each question about the same files; each language has its own file",

		"runner/plugin/docker/storage.locator": "where a deployment can run follows from its volumes, copies and placement, each in its file",

		"fsm/state/handover.World": "each decision about a volume reads the same world; few of the methods are exported",
		"runner.appPipeline":       "most of them it embeds from its job, which all stages share",
		"runner.buildStage":        "most of them it embeds from its job, which all stages share",
		"runner.deployment":        "most of them it embeds from its job, which all stages share",
		"runner.releaseStage":      "most of them it embeds from its job, which all stages share",
		"runner.taskOutput":        "most of them it embeds from its job, which all stages share",
	}
}

// rootContexts are the constructors that may call context.Background. What they return
// cancels that context in its method Close or Stop. compose-go wants one only for values.
func rootContexts() []string {
	return []string{"client.New", "runner/projectfile/compose.loadProject", "rpc/session/attach.NewLifetime", "agent/web/ui.New"}
}

// unorderedWalks are the walks over maps that the state machine may reach, and why their order has no effect on
// results and rows. They are named by their function and their code.
func unorderedWalks() map[string]string {
	return map[string]string{
		"protocol.firstUnknown: m.Range":                   "only clients call it, and it names any one unknown field",
		"protocol.firstUnknownIn: value.Map().Range":       "only clients call it, and it names any one unknown field",
		"fsm.matchesTarget: range target.GetLabels()":      "it only asks whether all labels match",
		"fsm.shareLists: from.ProtoReflect().Range":        "it copies each field to the same field of another message",
		"fsm.shares.sweep: range s.byOwner":                "shares are not replicated, and each is removed or kept by itself",
		"fsm/state.WatchSet.Fired: range ws.set":           "commands do not watch, and it only asks whether any channel is closed",
		"fsm/state.WatchSet.Wait: maps.Keys":               "commands do not watch, and it waits for any of the channels",
		"fsm/state.requestLog.forget: range l.generations": "each generation is removed or kept by its own age",
		"fsm/state.requestLog.freeze: range l.generations": "it copies the map to another map",
		"fsm/state.workspaceSet.sorted: range s":           "it sorts the workspaces by their names, which are the keys",
	}
}

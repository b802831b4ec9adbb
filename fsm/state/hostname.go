package state

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
)

// localDomain is the cluster's domain until one is set. Browsers and curl find names
// below it without DNS (RFC 6761).
const localDomain = "localhost"

func hostnameTable() *table[*hostnamepb.Hostname] {
	return &table[*hostnamepb.Hostname]{
		name: "hostnames",
		id:   func(k key, h *hostnamepb.Hostname) key { return k.str(h.GetName()) },
		indexes: []index[*hostnamepb.Hostname]{
			{name: "app", key: hostnameOfApp},
			{name: "paths", key: hostnameWithPaths},
		},
	}
}

// hostnameOfApp sorts the hostnames of an app by port, and the domains of a port before its label.
func hostnameOfApp(k key, h *hostnamepb.Hostname) key {
	k = k.ref(h.GetApp()).num(uint64(h.GetPort()))
	if IsLabel(h.GetName()) {
		return k.num(1).str(h.GetName())
	}
	return k.num(0).str(h.GetName())
}

// hostnameWithPaths indexes the hostnames that have paths, by project.
func hostnameWithPaths(k key, h *hostnamepb.Hostname) key {
	if len(h.GetPaths()) == 0 {
		return nil
	}
	return k.str(h.GetApp().GetProject())
}

// urlSettingsTable has at most one row.
func urlSettingsTable() *table[*hostnamepb.Settings] {
	return &table[*hostnamepb.Settings]{
		name: "url_settings",
		id:   func(k key, _ *hostnamepb.Settings) key { return k.str("settings") },
	}
}

// IsLabel reports whether the name of a hostname is a label that the cluster has assigned, and not a domain.
func IsLabel(name string) bool { return !strings.Contains(name, ".") }

// Hostname returns the hostname with exactly that name: a label or a domain.
func (tx *Tx) Hostname(name string) *hostnamepb.Hostname {
	return tx.tables.hostnames.get(tx, key{}.str(name))
}

// Hostnames lists hostnames by app, workspace and port, domains before the assigned label.
func (tx *Tx) Hostnames(ref *apppb.Ref) []*hostnamepb.Hostname {
	return first(tx.tables.hostnames.ascend(tx, "app", refPrefix(ref)), 0, func(h *hostnamepb.Hostname) bool {
		return matches(ref, h.GetApp())
	})
}

// URLSettings returns the settings of the URL service, with the domain filled in.
func (tx *Tx) URLSettings() *hostnamepb.Settings {
	set := &hostnamepb.Settings{}
	proto.Merge(set, tx.tables.urlSettings.get(tx, key{}.str("settings")))
	set.Domain = new(cmp.Or(set.GetDomain(), localDomain))
	return set
}

// UIHost is like hostnamepb.Settings.UIHost, but returns "" until all servers can serve the web UI there.
func (tx *Tx) UIHost() string {
	if tx.Meta().NodeVersion < 7 {
		return ""
	}
	return tx.URLSettings().UIHost()
}

// FreeLabel returns an unused label for a port of an app in a workspace, or "" if the port has a label already.
// Port 0 is the main port.
func (tx *Tx) FreeLabel(ref *apppb.Ref, port uint32) string {
	if tx.label(ref, port) != "" {
		return ""
	}
	if port != 0 {
		ref = proto.CloneOf(ref)
		ref.App += "-" + strconv.Itoa(int(port))
	}
	choices := labels(ref)
	if tx.IsDisposable(ref.GetProject(), ref.GetWorkspace()) {
		choices = disposableLabels(ref)
	}
	free := slices.IndexFunc(choices, func(label string) bool { return tx.Hostname(label) == nil })
	if free < 0 {
		return ""
	}
	return choices[free]
}

// label returns the assigned label of a port of an app in a workspace.
func (tx *Tx) label(ref *apppb.Ref, port uint32) string {
	for h := range tx.tables.hostnames.ascend(tx, "app", key{}.ref(ref)) {
		if IsLabel(h.GetName()) && h.GetPort() == port {
			return h.GetName()
		}
	}
	return ""
}

// HostOf returns the host in a hostname's URL, or "" if the hostname has no URL. A path has a URL only if
// the hostname that it belongs to has one too.
func (tx *Tx) HostOf(h *hostnamepb.Hostname) string {
	settings := tx.URLSettings()
	serving := tx.ServingDeployment(h.GetApp())
	switch {
	case settings.GetOff() || serving != nil && !Served(serving):
		return ""
	case serving != nil && !serving.GetService().Declares(h.GetPort()):
		return ""
	case h.GetPath() != "":
		return tx.HostOf(tx.Hostname(h.GetName()))
	case !IsLabel(h.GetName()):
		return h.GetName()
	case serving.GetService().GetNoHostname():
		return ""
	}
	return h.GetName() + "." + settings.GetDomain()
}

// FindHost returns the hostname that a host belongs to, and the number of the deployment
// that the host leads to. The number 0 stands for the serving deployment.
func (tx *Tx) FindHost(host string) (h *hostnamepb.Hostname, sequence uint64) {
	settings := tx.URLSettings()
	if settings.GetOff() {
		return nil, 0
	}
	if label, ok := strings.CutSuffix(host, "."+settings.GetDomain()); ok && IsLabel(label) {
		label, sequence = SplitLabel(label)
		return tx.Hostname(label), sequence
	}
	if IsLabel(host) {
		return nil, 0 // A label without the domain is not a host.
	}
	return tx.Hostname(host), 0
}

// HostOfDeployment returns the host of a deployment's own URL, "" if it has none.
func (tx *Tx) HostOfDeployment(d *deploymentpb.Deployment) string {
	settings := tx.URLSettings()
	label := tx.label(d.GetApp(), 0)
	if settings.GetOff() || label == "" || !HasHostname(d) {
		return ""
	}
	return deploymentLabel(label, d.GetSequence()) + "." + settings.GetDomain()
}

// HasHostname reports whether a deployment is served under names that the cluster
// assigns.
func HasHostname(d *deploymentpb.Deployment) bool {
	return Served(d) && !d.GetService().GetNoHostname()
}

// Served reports whether URLs can lead to a deployment: its app takes requests, and the
// entrypoint passes them on.
func Served(d *deploymentpb.Deployment) bool {
	return d.GetEntrypoint() && !d.GetService().GetWorker()
}

// PublicSide returns the scheme and the port at which visitors reach a host, if servers listen on port.
func (tx *Tx) PublicSide(host, port string) (scheme, publicPort string) {
	scheme, publicPort = SplitPublic(tx.URLSettings().GetPublic())
	if scheme == "" {
		scheme = "http"
		if tx.CertificateFor(host) != nil {
			scheme = "https"
		}
	}
	return scheme, cmp.Or(publicPort, port)
}

// SplitPublic returns the parts of hostnamepb.Settings.Public, which may be empty.
func SplitPublic(public string) (scheme, port string) {
	if scheme, port, found := strings.Cut(public, "://:"); found {
		return scheme, port
	}
	return "", strings.TrimPrefix(public, ":")
}

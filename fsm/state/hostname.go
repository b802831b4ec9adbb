package state

import (
	"cmp"
	"slices"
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

// hostnameOfApp sorts the domains of an app before its label.
func hostnameOfApp(k key, h *hostnamepb.Hostname) key {
	k = k.ref(h.GetApp())
	if IsLabel(h.GetName()) {
		return k.num(1).str(h.GetName())
	}
	return k.num(0).str(h.GetName())
}

// hostnameWithPaths indexes only those that have any, by project.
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

// IsLabel reports whether the cluster has assigned the name of a hostname.
func IsLabel(name string) bool { return !strings.Contains(name, ".") }

type hostnameQueries struct{ *reader }

// Hostname returns the hostname with exactly that name: a label or a domain.
func (q hostnameQueries) Hostname(name string) *hostnamepb.Hostname {
	return q.tables.hostnames.get(q.reader, key{}.str(name))
}

// Hostnames lists hostnames by app and workspace, domains before the assigned label.
func (q hostnameQueries) Hostnames(ref *apppb.Ref) []*hostnamepb.Hostname {
	return first(q.tables.hostnames.ascend(q.reader, "app", refPrefix(ref)), 0, func(h *hostnamepb.Hostname) bool {
		return matches(ref, h.GetApp())
	})
}

// URLSettings returns the settings of the URL service, with the domain filled in.
func (q hostnameQueries) URLSettings() *hostnamepb.Settings {
	set := &hostnamepb.Settings{}
	proto.Merge(set, q.tables.urlSettings.get(q.reader, key{}.str("settings")))
	set.Domain = new(cmp.Or(set.GetDomain(), localDomain))
	return set
}

// FreeLabel returns the label for an app in a workspace that has none, "" if it has one.
func (q hostnameQueries) FreeLabel(ref *apppb.Ref) string {
	if q.label(ref) != "" {
		return ""
	}
	free := slices.IndexFunc(labels(ref), func(label string) bool { return q.Hostname(label) == nil })
	if free < 0 {
		return ""
	}
	return labels(ref)[free]
}

// label returns the assigned label of an app in a workspace.
func (q hostnameQueries) label(ref *apppb.Ref) string {
	for h := range q.tables.hostnames.ascend(q.reader, "app", key{}.ref(ref)) {
		if IsLabel(h.GetName()) {
			return h.GetName()
		}
	}
	return ""
}

// HostOf returns the host of a hostname's URL, "" if it has none. For a path that also depends on the app of its host.
func (q hostnameQueries) HostOf(h *hostnamepb.Hostname) string {
	settings, serving := q.URLSettings(), releaseQueries(q).ServingDeployment(h.GetApp())
	switch {
	case settings.GetOff() || serving != nil && !Served(serving):
		return ""
	case h.GetPath() != "":
		return q.HostOf(q.Hostname(h.GetName()))
	case !IsLabel(h.GetName()):
		return h.GetName()
	case serving.GetService().GetNoHostname():
		return ""
	}
	return h.GetName() + "." + settings.GetDomain()
}

// FindHost returns the hostname that a host belongs to, and the number of the deployment
// that it is for; 0 stands for the one that serves.
func (q hostnameQueries) FindHost(host string) (h *hostnamepb.Hostname, sequence uint64) {
	settings := q.URLSettings()
	if settings.GetOff() {
		return nil, 0
	}
	if label, ok := strings.CutSuffix(host, "."+settings.GetDomain()); ok && IsLabel(label) {
		label, sequence = SplitLabel(label)
		return q.Hostname(label), sequence
	}
	if IsLabel(host) {
		return nil, 0 // a label is no host by itself
	}
	return q.Hostname(host), 0
}

// HostOfDeployment returns the host of a deployment's own URL, "" if it has none.
func (q hostnameQueries) HostOfDeployment(d *deploymentpb.Deployment) string {
	settings, label := q.URLSettings(), q.label(d.GetApp())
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
func (q hostnameQueries) PublicSide(host, port string) (scheme, publicPort string) {
	scheme, publicPort = SplitPublic(q.URLSettings().GetPublic())
	if scheme == "" {
		if scheme = "http"; certificateQueries(q).CertificateFor(host) != nil {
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

package state

import (
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/hostnamepb"
)

func siteTable() *table[*hostnamepb.Site] {
	return &table[*hostnamepb.Site]{
		name: "sites",
		id:   func(k key, s *hostnamepb.Site) key { return k.ref(s.GetApp()) },
	}
}

// SiteAAD returns the associated data that the htpasswd lines of a site are sealed with.
func SiteAAD(ref *apppb.Ref) []byte {
	return []byte("htpasswd/" + ref.GetProject() + "/" + ref.GetApp() + "/" + ref.GetWorkspace())
}

type siteQueries struct{ *reader }

// Site returns that of an app in a workspace, nil if its requests are just passed on.
func (q siteQueries) Site(ref *apppb.Ref) *hostnamepb.Site {
	return q.tables.sites.get(q.reader, key{}.ref(ref))
}

// Sites lists those of a project.
func (q siteQueries) Sites(project string) []*hostnamepb.Site {
	return first(q.tables.sites.ascend(q.reader, primary, key{}.str(project)), 0, all)
}

// HostnamesAndPaths is Hostnames with an entry of its own for each path that leads to a matching app. The Paths of an
// entry may lead to other apps.
func (q siteQueries) HostnamesAndPaths(ref *apppb.Ref) []*hostnamepb.Hostname {
	list := hostnameQueries(q).Hostnames(ref)
	for host := range q.tables.hostnames.ascend(q.reader, "paths", refPrefix(&apppb.Ref{Project: ref.GetProject()})) {
		for _, path := range host.GetPaths() {
			if entry := PathEntry(host, path); matches(ref, entry.GetApp()) {
				list = append(list, entry)
			}
		}
	}
	slices.SortFunc(list, func(a, b *hostnamepb.Hostname) int { return strings.Compare(Position(a), Position(b)) })
	return list
}

// PathEntry returns a path of a host as a hostname of the app that it leads to.
func PathEntry(host *hostnamepb.Hostname, path *hostnamepb.Path) *hostnamepb.Hostname {
	app := &apppb.Ref{Project: host.GetApp().GetProject(), App: path.GetApp(), Workspace: host.GetApp().GetWorkspace()}
	return &hostnamepb.Hostname{Name: host.GetName(), Path: path.GetPath(), App: app, CreatedAt: path.GetCreatedAt()}
}

// HostnameOf returns the hostname that a user means by its name or its host: "web" or "web.localhost".
func (q siteQueries) HostnameOf(name string) *hostnamepb.Hostname {
	hostnames := hostnameQueries(q)
	if label, ok := strings.CutSuffix(name, "."+hostnames.URLSettings().GetDomain()); ok && IsLabel(label) {
		name = label
	}
	return hostnames.Hostname(name)
}

// URLOf returns the URL of an entry of HostnamesAndPaths, "" if it has none. Url returns that of a host, which ends with a slash.
func (q siteQueries) URLOf(h *hostnamepb.Hostname, url func(host string) string) string {
	if host := hostnameQueries(q).HostOf(h); host != "" {
		return url(host) + strings.TrimPrefix(h.GetPath(), "/")
	}
	return ""
}

// URLs returns those at which an app in a workspace answers, those of domains first.
func (q siteQueries) URLs(ref *apppb.Ref, url func(host string) string) (urls []string) {
	for _, h := range q.HostnamesAndPaths(ref) {
		if text := q.URLOf(h, url); text != "" && h.GetRedirect() == "" {
			urls = append(urls, text)
		}
	}
	return urls
}

package fsm

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/gitpb"
	"waypoint/api/notifypb"
	"waypoint/fsm/state"
)

// This file keeps previews and statuses going when a project's repository gets another URL.

// repositoryAddress has the parts of a URL that tell repositories apart at a Git host.
type repositoryAddress struct{ scheme, host, port, path string }

// addressOfRepository splits a URL like SCHEME://USER@HOST:PORT/PATH or USER@HOST:PATH.
func addressOfRepository(url string) (a repositoryAddress) {
	url = strings.ToLower(url)
	a.scheme = "ssh"
	server, path, _ := strings.Cut(url, ":")
	if scheme, rest, found := strings.Cut(url, "://"); found {
		a.scheme = scheme
		server, path, _ = strings.Cut(rest, "/")
	}
	a.host = server[strings.LastIndex(server, "@")+1:]
	if colon := strings.LastIndex(a.host, ":"); colon > strings.LastIndex(a.host, "]") {
		a.host, a.port = a.host[:colon], a.host[colon+1:]
	}
	a.path = strings.TrimSuffix(strings.Trim(path, "/"), ".git")
	return a
}

// isOnServerOf allows a server one port for each scheme.
func (a repositoryAddress) isOnServerOf(b repositoryAddress) bool {
	return a.host == b.host && (a.scheme != b.scheme || a.port == b.port)
}

// isSameRepository reports whether two URLs differ at most in their spelling and their scheme. It must not decide who
// gets credentials.
func (o *op) isSameRepository(first, second string) bool {
	if !o.active(nodeVersion6) {
		return first == second
	}
	a, b := addressOfRepository(first), addressOfRepository(second)
	return a.isOnServerOf(b) && a.path == b.path
}

// movePreviews gives previews the project's URL for their repository, so that they keep their data.
func movePreviews(o *op, project string) {
	url := o.Project(project).GetSource().GetUrl()
	for _, row := range o.Previews(project) {
		if row.GetRepository() != url && o.isSameRepository(row.GetRepository(), url) {
			row = proto.CloneOf(row)
			row.Repository = url
			state.Put(o.WriteTx, row)
		}
	}
}

// endStatusesAfterRename cancels the previews' pending statuses of a deleted outbox if the project's new repository
// is on the same server. It may be the old one with a new name. Any other refuses the commits, which is harmless.
func endStatusesAfterRename(o *op, deleted *notifypb.HostOutbox, old *gitpb.Source) {
	url := o.Project(deleted.GetProject()).GetSource().GetUrl()
	box := editHostOutbox(o, deleted.GetProject(), url)
	isOnSameServer := addressOfRepository(url).isOnServerOf(addressOfRepository(old.GetUrl()))
	if box == nil || !isOnSameServer || !o.active(nodeVersion6) {
		return
	}
	for _, status := range deleted.GetPreviews() {
		if isPending(status) {
			status = proto.CloneOf(status)
			status.Phase = notifypb.CommitStatus_PHASE_CANCELED
			enqueuePost(box, &notifypb.Post{Status: status})
		}
	}
	if len(box.GetQueue()) > 0 {
		state.Put(o.WriteTx, box)
	}
}

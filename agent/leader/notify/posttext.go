package notify

import (
	"fmt"
	"net/url"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/notifypb"
	"waypoint/api/previewpb"
	"waypoint/fsm/state"
	"waypoint/internal/githost"
)

// Anybody may be able to read what a Git host gets. So the errors of jobs, which can name machines, addresses and
// data, stay behind the link to the job. Titles and branches are left out too, because the host shows them anyway.

// maxCommentURLs keeps a comment far below the hosts' limits.
const maxCommentURLs = 30

// commitStatus puts a status into words.
func commitStatus(s *notifypb.CommitStatus, link string) githost.Status {
	status := func(state githost.State, format string) githost.Status {
		text := fmt.Sprintf(format, s.GetWorkspace())
		return githost.Status{Context: s.GetContext(), State: state, Description: text, URL: link}
	}
	switch s.GetPhase() {
	case notifypb.CommitStatus_PHASE_WAITING:
		return status(githost.Pending, "%s waits, because the project is at its limit of previews")
	case notifypb.CommitStatus_PHASE_COPYING:
		return status(githost.Pending, "Copying data to %s")
	case notifypb.CommitStatus_PHASE_QUEUED:
		return status(githost.Pending, "Queued for %s")
	case notifypb.CommitStatus_PHASE_DEPLOYING:
		return status(githost.Pending, "Deploying to %s")
	case notifypb.CommitStatus_PHASE_DEPLOYED:
		return status(githost.Success, "Deployed to %s")
	case notifypb.CommitStatus_PHASE_UNCHANGED:
		return status(githost.Success, "Nothing has changed for %s")
	case notifypb.CommitStatus_PHASE_CANCELED:
		return status(githost.Canceled, "The deployment to %s was canceled")
	case notifypb.CommitStatus_PHASE_SUPERSEDED:
		return status(githost.Canceled, "Superseded by a newer deployment to %s")
	case notifypb.CommitStatus_PHASE_DECLINED: // No other state lets a merge pass at all hosts.
		return status(githost.Success, "Not deployed to %s: "+whyDeclined(s.GetReason()))
	}
	if s.GetJobId() == "" {
		return status(githost.Failure, `%s cannot be made: see "waypoint preview list"`)
	}
	return status(githost.Failure, "The deployment to %s failed")
}

func whyDeclined(reason notifypb.Declined_Reason) string {
	return map[notifypb.Declined_Reason]string{
		notifypb.Declined_REASON_FORK:         "pull requests from forks get no preview",
		notifypb.Declined_REASON_BOT:          "pull requests of bots get no preview",
		notifypb.Declined_REASON_OTHER_BASE:   "no workspace follows the base branch",
		notifypb.Declined_REASON_NO_LABEL:     "the pull request lacks the label for previews",
		notifypb.Declined_REASON_OUTSIDE_PATH: "nothing has changed in the project's path",
		notifypb.Declined_REASON_NO_ROOM:      "there is no room for its preview yet",
		notifypb.Declined_REASON_PREVIEWS_OFF: "previews are off",
		notifypb.Declined_REASON_MANUAL:       `this preview is left to "waypoint preview up"`,
	}[reason]
}

// jobURL returns the address of a job's page in the web UI, or "" without a job or a web UI.
func (a postAttempt) jobURL(id string) string {
	base := a.project.GetSource().GetHost().GetUi()
	if base == "" {
		base = a.WebURL()
	}
	if base == "" || id == "" {
		return ""
	}
	return strings.TrimRight(base, "/") + "/jobs/" + url.PathEscape(id)
}

// appURL is a URL at which an app answers.
type appURL struct{ app, url string }

// previewURLs returns the URLs that are served for a preview, which may be nil.
func (n Notifier) previewURLs(tx *state.Tx, p *previewpb.Preview) (urls []appURL) {
	if !p.GetPrepared() {
		return nil
	}
	for _, app := range tx.Project(p.GetProject()).GetApps() {
		ref := &apppb.Ref{Project: p.GetProject(), App: app.GetName(), Workspace: p.GetWorkspace()}
		if tx.ServingDeployment(ref) == nil {
			continue
		}
		for _, url := range tx.URLs(ref, n.URL) {
			urls = append(urls, appURL{app.GetName(), url})
		}
	}
	return urls
}

// commentMarker returns the invisible first line of a project's comments. Projects may share a repository.
func commentMarker(project string) string { return "<!-- waypoint preview of " + project + " -->" }

// isGone reports whether a preview is nil or is being removed.
func isGone(p *previewpb.Preview) bool {
	return p == nil || p.GetState() == previewpb.State_STATE_REMOVING
}

// commentText returns the Markdown for a preview, which is nil if it was removed.
func commentText(project string, p *previewpb.Preview, urls []appURL, jobURL string) string {
	paragraphs := []string{commentMarker(project), "The preview of " + githost.Code(project) + " " + previewNews(p)}
	if isGone(p) {
		return strings.Join(paragraphs, "\n\n")
	}
	var lines []string
	for _, u := range urls[:min(len(urls), maxCommentURLs)] {
		lines = append(lines, "- "+githost.Code(u.app)+": <"+escapeURL(u.url)+">")
	}
	if len(urls) > len(lines) {
		lines = append(lines, fmt.Sprintf("- and %d more", len(urls)-len(lines)))
	}
	if len(lines) > 0 {
		if p.GetState() != previewpb.State_STATE_READY {
			paragraphs = append(paragraphs, "These URLs may show an earlier commit:")
		}
		paragraphs = append(paragraphs, strings.Join(lines, "\n"))
	}
	var details []string
	if commit := p.GetCommit(); commit != "" {
		details = append(details, "Commit "+githost.Code(commit[:min(len(commit), 10)]))
	}
	details = append(details, "Workspace "+githost.Code(p.GetWorkspace()))
	if jobURL != "" {
		details = append(details, "[Job]("+escapeURL(jobURL)+")")
	}
	return strings.Join(append(paragraphs, strings.Join(details, " · ")), "\n\n")
}

func previewNews(p *previewpb.Preview) string {
	switch p.GetState() {
	case previewpb.State_STATE_WAITING:
		return "**waits**, because the project is at its limit of previews."
	case previewpb.State_STATE_COPYING:
		return "is **getting its data**."
	case previewpb.State_STATE_DEPLOYING:
		return "is **being deployed**."
	case previewpb.State_STATE_READY:
		return "is **ready**."
	case previewpb.State_STATE_FAILED:
		return "has **failed**. `waypoint preview list` says why."
	case previewpb.State_STATE_REMOVING:
		return "is **going away**."
	}
	return "was **removed**, with its data."
}

// escapeURL encodes the characters that could end a link in Markdown, or mention somebody.
func escapeURL(text string) string {
	var b strings.Builder
	for _, c := range []byte(text) {
		if c <= ' ' || c > '~' || strings.IndexByte("<>()`\"\\@", c) >= 0 {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

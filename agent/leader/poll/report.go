package poll

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/gitpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/git/remote"
	"waypoint/internal/ids"
)

const maxProblem = 500 // bytes of an error that is recorded

// Credentials returns the credentials of a project's repository. It calls open for the sealed password or key.
func Credentials(p *projectpb.Project, open func(envelope, aad []byte) ([]byte, error)) (remote.Credentials, error) {
	source := p.GetSource()
	credentials := remote.Credentials{Username: source.GetUsername(), HostKeys: source.GetHostKeys()}
	if len(source.GetSealed()) == 0 {
		return credentials, nil
	}
	plain, err := open(source.GetSealed(), state.SourceAAD(p.GetName()))
	if err != nil {
		return credentials, errs.New(errs.Internal, "open the credentials of project %s: %w", p.GetName(), err)
	}
	var secret gitpb.Credentials
	if err := proto.Unmarshal(plain, &secret); err != nil {
		return credentials, errs.New(errs.Internal, "read the credentials of project %s: %w", p.GetName(), err)
	}
	credentials.Password = secret.GetPassword()
	credentials.Key = secret.GetSshKey()
	return credentials, nil
}

// newReport returns the report of a poll for one project, or nil if the poll has found nothing new for it.
func newReport(p *projectpb.Project, refs remote.Refs, failure error) *gitpb.Report {
	source := p.GetSource()
	report := &gitpb.Report{Project: p.GetName(), Url: source.GetUrl()}
	if failure != nil {
		report.Problem = failure.Error()
	} else {
		report.Answered = source.GetAsked()
		for _, branch := range source.GetBranches() {
			commit := refs.Find(branch.GetRef())
			switch commit {
			case "":
				report.Problem = fmt.Sprintf("the repository has no branch or tag %q, which workspace %s follows",
					branch.GetRef(), branch.GetWorkspace())
			case branch.GetCommit(): // The branch has not moved.
			default:
				report.Moves = append(report.Moves, &gitpb.Move{
					Branch: &gitpb.Branch{Workspace: branch.GetWorkspace(), Ref: branch.GetRef(), Commit: commit},
					JobId:  ids.New(),
				})
			}
		}
	}
	report.Problem = strings.ToValidUTF8(report.Problem[:min(len(report.Problem), maxProblem)], "?")
	newProblem := report.GetProblem() != source.GetProblem()
	answersWebhook := report.GetAnswered() > source.GetAnswered()
	if !newProblem && !answersWebhook && len(report.GetMoves()) == 0 {
		return nil
	}
	return report
}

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

// Credentials returns those of a project's repository, using open for what is sealed.
func Credentials(p *projectpb.Project, open func(envelope, aad []byte) ([]byte, error)) (remote.Credentials, error) {
	s := p.GetSource()
	all := remote.Credentials{Username: s.GetUsername(), HostKeys: s.GetHostKeys()}
	if len(s.GetSealed()) == 0 {
		return all, nil
	}
	plain, err := open(s.GetSealed(), state.SourceAAD(p.GetName()))
	if err != nil {
		return all, errs.New(errs.Internal, "open the credentials of project %s: %w", p.GetName(), err)
	}
	var secret gitpb.Credentials
	if err := proto.Unmarshal(plain, &secret); err != nil {
		return all, errs.New(errs.Internal, "read the credentials of project %s: %w", p.GetName(), err)
	}
	all.Password, all.Key = secret.GetPassword(), secret.GetSshKey()
	return all, nil
}

// newReport returns what is news for a project, nil if nothing is.
func newReport(p *projectpb.Project, refs remote.Refs, failure error) *gitpb.Report {
	s := p.GetSource()
	report := &gitpb.Report{Project: p.GetName(), Url: s.GetUrl()}
	if failure != nil {
		report.Problem = failure.Error()
	} else {
		report.Answered = s.GetAsked()
		for _, b := range s.GetBranches() {
			switch commit := refs.Find(b.GetRef()); commit {
			case "":
				report.Problem = fmt.Sprintf("the repository has no branch or tag %q, which workspace %s follows", b.GetRef(), b.GetWorkspace())
			case b.GetCommit():
			default:
				report.Moves = append(report.Moves, &gitpb.Move{
					Branch: &gitpb.Branch{Workspace: b.GetWorkspace(), Ref: b.GetRef(), Commit: commit}, JobId: ids.New(),
				})
			}
		}
	}
	report.Problem = strings.ToValidUTF8(report.Problem[:min(len(report.Problem), maxProblem)], "?")
	if report.GetProblem() == s.GetProblem() && len(report.GetMoves()) == 0 && report.GetAnswered() <= s.GetAnswered() {
		return nil
	}
	return report
}

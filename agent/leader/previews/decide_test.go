package previews

import (
	"math/rand/v2"
	"testing"

	"waypoint/api/gitpb"
	"waypoint/api/previewpb"
	"waypoint/api/projectpb"
	"waypoint/internal/githost"
)

const drawnPulls = 8

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// draw returns the records of a cluster, the pull requests that its host really has, and a part of them as answers.
func draw(r *rand.Rand) (ours records, truth map[uint64]githost.PullRequest, theirs *answers) {
	rarely := func() bool { return r.IntN(5) == 0 }
	branch := &gitpb.Branch{Workspace: "default", Ref: oneOf(r, "", "HEAD", "main", "refs/heads/main")}
	ours.project = &projectpb.Project{Source: &gitpb.Source{Url: "here", Asked: 1, Branches: []*gitpb.Branch{branch}}}
	if !rarely() {
		ours.project.Previews = &previewpb.Settings{Limit: 1}
	}
	ours.previews = map[uint64]*previewpb.Preview{}
	truth = map[uint64]githost.PullRequest{}
	theirs = &answers{defaultBranch: oneOf(r, "main", "main", ""), pulls: map[uint64]githost.PullRequest{}, unknown: map[uint64]bool{}}
	for number := uint64(1); number <= drawnPulls; number++ {
		if r.IntN(2) == 0 {
			ours.previews[number] = &previewpb.Preview{
				Number: number, Commit: "a", Manual: rarely(), Repository: oneOf(r, "here", "here", "here", "elsewhere"),
				State: previewpb.State(1 + r.IntN(6)),
			}
		}
		if rarely() {
			theirs.unknown[number] = !rarely()
			continue
		}
		truth[number] = githost.PullRequest{
			Number: number, Commit: oneOf(r, "a", "b", ""), Base: oneOf(r, "main", "main", "other"),
			Open: !rarely(), Fork: rarely(), BranchDeleted: rarely(),
		}
		if !rarely() {
			theirs.pulls[number] = truth[number]
		}
	}
	return ours, truth, theirs
}

func TestDecisionsAreSafeAndComplete(t *testing.T) {
	for seed := range uint64(3000) {
		ours, truth, theirs := draw(rand.New(rand.NewPCG(seed, 0)))
		removed, built := map[uint64]bool{}, map[uint64]bool{}
		for _, report := range decide(ours, theirs) {
			removed[report.GetGone()] = true
			built[report.GetOpen().GetNumber()] = true
		}
		for n := uint64(1); n <= drawnPulls; n++ {
			p := ours.previews[n]
			pull, exists := truth[n]
			deserves := pull.Open && !pull.Fork && !pull.BranchDeleted && pull.Base == "main"
			isAnswered := theirs.pulls[n].Number != 0 || theirs.unknown[n]
			isCertain := isAnswered && theirs.defaultBranch != ""
			isLive := p.GetRepository() == "here" && p.GetState() != previewpb.State_STATE_REMOVING
			isOn := ours.project.GetPreviews() != nil
			isBehind := pull.Commit != "" && (p == nil || isLive && !p.GetManual() && p.GetCommit() != pull.Commit)
			for rule, isBroken := range map[string]bool{
				"silence changes nothing":            !isAnswered && (removed[n] || built[n]),
				"a deserved preview stays":           deserves && removed[n],
				"only deserved previews are built":   built[n] && !(deserves && isOn),
				"nothing is built twice":             built[n] && !isBehind,
				"nothing foreign is removed":         removed[n] && !isLive,
				"only a close ends a preview of CI":  p.GetManual() && removed[n] && (!exists || pull.Open),
				"a close ends every preview":         isAnswered && isLive && exists && !pull.Open && !removed[n],
				"no preview leaks":                   isCertain && isLive && !p.GetManual() && !deserves && !removed[n],
				"every deserved commit is previewed": isCertain && deserves && isOn && isBehind && !built[n],
			} {
				if isBroken {
					t.Fatalf("seed %d breaks the rule %q: %v, %+v", seed, rule, p, pull)
				}
			}
		}
	}
}

package previews

import (
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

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
		ours.project.Previews = &previewpb.Settings{Limit: 1, Label: oneOf(r, "", "", "show")}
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
			Open: !rarely(), Fork: rarely(), BranchDeleted: rarely(), Bot: rarely(),
			Labels: oneOf[githost.Labels](r, "", "show"),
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
			isChosen := !pull.Bot && (pull.Labels != "" || ours.project.GetPreviews().GetLabel() == "")
			deserves := isChosen && pull.Open && !pull.Fork && !pull.BranchDeleted && pull.Base == "main"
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

func TestEachCommitIsEitherPreviewedOrDeclined(t *testing.T) {
	for seed := range uint64(1000) {
		ours, _, theirs := draw(rand.New(rand.NewPCG(seed, 0)))
		ours.mayDecline = true
		theirs.defaultBranch = "main"
		maps.DeleteFunc(ours.previews, func(_ uint64, p *previewpb.Preview) bool { return !ours.isCompared(p) })
		for _, report := range decide(ours, theirs) {
			delete(ours.previews, report.GetGone())
			if open := report.GetOpen(); open != nil {
				ours.previews[open.GetNumber()] = &previewpb.Preview{Repository: "here", Commit: open.GetCommit()}
			}
		}
		declined := map[uint64]bool{}
		for _, report := range decline(ours, theirs) {
			ours.declined = report.GetDeclined().GetAll()
		}
		for _, d := range ours.declined {
			declined[d.GetNumber()] = true
		}
		for n, pull := range theirs.pulls {
			needsStatus := pull.Open && !pull.BranchDeleted && pull.Commit != ""
			if declined[n] != (needsStatus && ours.previews[n].GetCommit() != pull.Commit) {
				t.Fatalf("seed %d: %+v has the preview %v, and declined are %v", seed, pull, ours.previews[n], ours.declined)
			}
		}
		if again := decline(ours, theirs); again != nil {
			t.Fatalf("seed %d repeats %v", seed, again)
		}
	}
}

func TestOnlyANewPushEntersAFullQueue(t *testing.T) {
	source := &gitpb.Source{Asked: 1, Branches: []*gitpb.Branch{{Ref: "main"}}}
	project := &projectpb.Project{Source: source, Previews: &previewpb.Settings{}}
	ours := records{project: project, previews: map[uint64]*previewpb.Preview{}, mayDecline: true}
	for n := uint64(1); n <= previewpb.MaxPreviews; n++ {
		pushed := timestamppb.New(time.Unix(1000-int64(n), 0))
		ours.previews[n] = &previewpb.Preview{Number: n, State: previewpb.State_STATE_WAITING, PushedAt: pushed}
	}
	at := func(second int64, commit string) *answers {
		pull := githost.PullRequest{Number: 999, Open: true, Base: "main", Commit: commit, UpdatedAt: time.Unix(second, 0)}
		return &answers{pulls: map[uint64]githost.PullRequest{999: pull}}
	}
	if got := decide(ours, at(1, "a")); got != nil {
		t.Errorf("an old pull request causes %v", got)
	}
	ours.declined = decline(ours, at(1, "a"))[0].GetDeclined().GetAll()
	if got := decide(ours, at(2000, "a")); got != nil {
		t.Errorf("a comment causes %v", got)
	}
	if got := decide(ours, at(2000, "b")); len(got) != 2 || got[0].GetGone() != previewpb.MaxPreviews {
		t.Errorf("a push causes %v", got)
	}
}

package previews

import (
	"strings"
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/gitpb"
	"waypoint/api/previewpb"
	"waypoint/internal/ids"
	"waypoint/test/githost"
)

// queued checks the status that waits for the host: the end of the name of its reason, or else of its phase.
func (b *bench) queued(n int, want string) {
	b.Helper()
	got := "nothing"
	for _, post := range b.Store.Read().HostOutbox("shop").GetQueue() {
		switch s := post.GetStatus(); {
		case s.GetCommit() != commit(n):
		case s.GetReason() != 0:
			got = s.GetReason().String()
		default:
			got = s.GetPhase().String()
		}
	}
	if !strings.HasSuffix(got, want) {
		b.Errorf("commit %d has %s, want %s", n, got, want)
	}
}

// onlyWebhooks spares the polls, so that days pass quickly.
func (b *bench) onlyWebhooks() {
	b.setSource(func(s *gitpb.Source) { s.Poll = nil })
	b.webhook()
}

// announce changes a pull request, and sends its webhook.
func (b *bench) announce(pull githost.PullRequest) {
	b.host.Put(pull)
	b.webhook()
}

func TestPullRequestsWithoutAPreviewGetAStatus(t *testing.T) {
	for _, kind := range githost.Kinds() {
		t.Run(kind, func(t *testing.T) {
			onBench(t, kind, func(b *bench) {
				b.setSource(func(s *gitpb.Source) { s.Path, s.OnlyPath = "shop", true })
				for i, pull := range []githost.PullRequest{{Fork: true}, {ByBot: true}, {Base: "x"}, {Files: []string{"a"}}} {
					pull.Number, pull.Commit = uint64(i+1), commit(i+1)
					b.put(pull)
					b.queued(i+1, []string{"FORK", "BOT", "OTHER_BASE", "OUTSIDE_PATH"}[i])
				}
				b.has("")
				before := b.Store.Meta().Index
				b.changeLeader()
				b.pass(pollInterval)
				if after := b.Store.Meta().Index; after != before {
					b.Errorf("a new leader has written %d times", after-before)
				}
			})
		})
	}
}

func TestALabelChoosesPullRequests(t *testing.T) {
	for _, kind := range githost.Kinds() {
		t.Run(kind, func(t *testing.T) {
			onBench(t, kind, func(b *bench) {
				b.onlyWebhooks()
				b.configure(&previewpb.Settings{Limit: 2, Label: "show me"})
				b.announce(githost.PullRequest{Number: 1, Commit: commit(1), Labels: []string{"show"}})
				b.announce(githost.PullRequest{Number: 2, Commit: commit(2), Labels: []string{"show me"}, ByBot: true})
				b.queued(1, "NO_LABEL")
				b.announce(githost.PullRequest{Number: 1, Commit: commit(1), Labels: []string{"bug", "Show me"}})
				b.has("1 deploying")
				b.queued(1, "DEPLOYING")
				b.announce(githost.PullRequest{Number: 1, Commit: commit(1)})
				b.run(1, destroyJob)
				b.has("")
				b.queued(1, "NO_LABEL")
			})
		})
	}
}

func TestAFailedPreviewYieldsItsPlaceAndKeepsItsStatus(t *testing.T) {
	onBench(t, gitpb.Gitea, func(b *bench) {
		b.open(1)
		b.push(2, 2)
		b.run(2, forkJob)
		deploying := b.start(2, upJob)
		b.put(githost.PullRequest{Number: 9, Commit: commit(2), Fork: true})
		b.push(3, 3)
		b.has("1 ready, 2 deploying, 3 waiting")
		b.finish(deploying, failed(false))
		b.run(2, destroyJob)
		b.put(githost.PullRequest{Number: 8, Commit: commit(2), Fork: true})
		b.has("1 ready, 3 copying")
		b.queued(2, "FAILED")
		b.push(2, 4)
		b.has("1 ready, 2 waiting, 3 copying")
	})
}

func TestAnIdlePreviewYieldsItsPlaceOnlyToANewerPush(t *testing.T) {
	onBench(t, gitpb.GitHub, func(b *bench) {
		b.open(1)
		b.open(2)
		b.push(1, 2)
		b.run(1, upJob)
		b.onlyWebhooks()
		b.announce(githost.PullRequest{Number: 3, Commit: commit(3)})
		b.announce(githost.PullRequest{Number: 4, Commit: commit(4), UpdatedAt: time.Now().AddDate(0, -1, 0)})
		b.queued(3, "WAITING")
		b.pass(time.Hour)
		b.queued(3, "NO_ROOM")
		b.pass(22 * time.Hour)
		b.has("1 ready, 2 ready, 3 waiting, 4 waiting")
		b.pass(2 * time.Hour)
		b.run(2, destroyJob)
		b.queued(3, "COPYING")
		b.pass(2 * time.Hour)
		b.has("1 ready, 3 copying, 4 waiting")
		if !b.comparison().Find(2).GetEvicted() {
			b.Errorf("the eviction is not explained: %v", b.comparison())
		}
	})
}

func TestPreviewsOfCIKeepTheirPlacesAndPollsCostNothing(t *testing.T) {
	onBench(t, gitpb.GitHub, func(b *bench) {
		for _, number := range []uint64{1, 2} {
			open := &commandpb.PreviewOpen{Project: "shop", PullRequest: &previewpb.PullRequest{Number: number}, JobId: ids.New()}
			b.Do(&commandpb.Command_PreviewOpen{PreviewOpen: open})
			b.run(number, forkJob)
		}
		b.push(1, 1)
		b.push(3, 3)
		b.queued(1, "MANUAL")
		before := b.host.Counted()
		b.pass(20 * pollInterval)
		if n := b.host.Counted() - before; n > 0 {
			b.Errorf("%d requests have counted", n)
		}
		b.onlyWebhooks()
		b.pass(25 * time.Hour)
		b.has("1 deploying, 2 deploying, 3 waiting")
	})
}

func TestAStatusEndsWhenTheRepositorysURLChanges(t *testing.T) {
	for name, previews := range map[string]string{"Shop/": "1 deploying", "renamed.git": "1 removing"} {
		onBench(t, gitpb.GitHub, func(b *bench) {
			b.push(1, 1)
			copying := b.start(1, forkJob)
			b.setSource(func(s *gitpb.Source) { s.Url = strings.Replace(s.Url, "shop.git", name, 1) })
			b.finish(copying, succeeded())
			b.has(previews)
			b.close(1)
			b.queued(1, "CANCELED")
		})
	}
}

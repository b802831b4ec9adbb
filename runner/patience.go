package runner

import (
	"slices"
	"time"
)

// lateCheck is how often an app whose time is over asks whether others are still starting.
const lateCheck = 10 * time.Second

// retriesAfterProgress is how often an instance may still exit after another app has become ready. The first of these
// runs may have begun before.
const retriesAfterProgress = 2

// patience excuses the instances of an app that starts together with other apps. Such an app often exits, or fails its
// check, until one of the others is there. So it has failed only if it keeps doing that when no app is left to wait
// for. The zero value excuses nothing.
type patience struct {
	member *member

	progress    int       // the progress of the group at the last look
	progressAt  time.Time // when another app last became ready; zero if none has since the instances were started
	exitsBefore int       // how often an instance had exited by then
	isLate      bool      // the time limit has passed since then
}

func newPatience(m *member) patience {
	progress, _ := m.others()
	return patience{member: m, progress: progress}
}

// excuses is called after each look at the instances. It reports whether those that have failed get another chance.
func (p *patience) excuses(instances []instance) bool {
	progress, othersAreStarting := p.member.others()
	if progress != p.progress {
		p.progress = progress
		p.progressAt = time.Now()
		p.isLate = false
		for _, i := range instances {
			p.exitsBefore = max(p.exitsBefore, i.exits)
		}
	}
	hasUsedItsChances := func(i instance) bool {
		return i.failure != "" && (p.progressAt.IsZero() || i.exits >= p.exitsBefore+retriesAfterProgress)
	}
	isStuck := slices.ContainsFunc(instances, hasUsedItsChances)
	p.member.setStarting(!isStuck && !p.isLate)
	if slices.ContainsFunc(instances, func(i instance) bool { return i.isFinal }) {
		return false
	}
	return !isStuck || othersAreStarting
}

// moreTime is called when the time for the instances is over. It returns how much longer they get, or 0. The limit
// counts from when another app last became ready.
func (p *patience) moreTime(limit time.Duration) time.Duration {
	if left := time.Until(p.progressAt.Add(limit)); left > 0 {
		return left
	}
	// Apps that are all late must not excuse each other for ever.
	p.isLate = true
	p.member.setStarting(false)
	if _, othersAreStarting := p.member.others(); othersAreStarting {
		return lateCheck
	}
	return 0
}

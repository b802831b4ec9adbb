//go:build hosts

package hosts

import (
	"path/filepath"
	"testing"

	"waypoint/test/s3"
	"waypoint/test/trials"
)

// The tests of this file run one after the other, and so get the same cluster. The one that retires it comes last.

func TestACheckpointHasTheFilesAndRowsOfOneInstant(t *testing.T) { forkUnderWrites(SharedCluster(t)) }

func TestAFailedUpdateChangesNothing(t *testing.T) {
	l := SharedCluster(t)
	for _, deploy := range trials.Draw(t, 1, []func(*Lab) versionedSite{deployVersionedWordPress, deployVersionedGuestbook}) {
		s := deploy(l)
		subtest(l, s.project+" is updated", s.update)
		subtest(l, s.project+" has its data counted", s.countInRehearsal)
		subtest(l, s.project+" fails its rehearsal", s.failRehearsal)
		subtest(l, s.project+" fails atomically", s.failAtomically)
		subtest(l, s.project+" is rolled back", s.failAndRollBack)
	}
	subtest(l, "a tag moves", followTag)
	subtest(l, "a site is atomic where it can be", deployAtomicallyIfPossible)
}

// TestWhatWasLostComesBack loses data in three ways, first without a bucket and then with one. Both sites do so at once.
func TestWhatWasLostComesBack(t *testing.T) {
	l := SharedCluster(t)
	sites := trials.Draw(t, 1, deployFragileSites(l))
	loseAll := func(hasBucket bool) func(*Lab) {
		return func(l *Lab) {
			for _, s := range sites {
				subtest(l, s.project, func(l *Lab) {
					l.t.Parallel()
					_ = subtest(l, "a deleted upload", s.loseUpload) &&
						subtest(l, "a dropped table", s.loseTable) &&
						subtest(l, "a bad update", func(l *Lab) { s.updateBadly(l, hasBucket) })
				})
			}
		}
	}
	if subtest(l, "without a bucket", loseAll(false)) {
		l.Retire()
		setUpBucket(l, s3.Serve(t, l.Listen()), filepath.Join(l.dir, "waypoint.recovery"))
		subtest(l, "with a bucket", loseAll(true))
	}
}

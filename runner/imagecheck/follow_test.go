package imagecheck

import (
	"cmp"
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/crane"
	fake "github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/jobpb"
	"waypoint/api/outdatedpb"
	"waypoint/runner/job"
	"waypoint/runner/plugin/registry"
	"waypoint/test/must"
)

// site has apps whose images are in a registry of its own.
type site struct {
	*testing.T
	host      string
	workspace *outdatedpb.Workspace
}

// newSite takes the setting of the weekly update, and texts like "web=shop/web:1.2.3" or "web=shop/web:1.2.3 patch".
func newSite(t *testing.T, follow string, apps ...string) *site {
	server := httptest.NewServer(fake.New(fake.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(server.Close)
	window := &outdatedpb.Window{Follow: follow, MinAge: durationpb.New(72 * time.Hour)}
	s := &site{T: t, host: server.Listener.Addr().String() + "/", workspace: &outdatedpb.Workspace{Window: window, CheckedAt: timestamppb.Now()}}
	for _, app := range apps {
		name, rest, _ := strings.Cut(app, "=")
		tag, own, _ := strings.Cut(rest, " ")
		s.publish(tag)
		image := &outdatedpb.Image{Name: name, Tag: s.host + tag, Follow: own, State: outdatedpb.State_STATE_CURRENT}
		s.workspace.Images = append(s.workspace.Images, image)
	}
	return s
}

func (s *site) publish(tags ...string) {
	for _, tag := range tags {
		image, err := random.Image(1, 1)
		must.NoError(s, err)
		must.NoError(s, crane.Push(image, s.host+tag))
	}
}

// check finds the followed versions after some days, and dates them as the cluster does.
func (s *site) check(days int) *Check {
	now := timestamppb.New(s.workspace.GetCheckedAt().AsTime().AddDate(0, 0, days))
	s.workspace.CheckedAt = now
	j := &job.Job{Spec: &jobpb.Spec{}, Log: job.NewLog(func() {})}
	c := &Check{Workspace: s.workspace, job: j, lookup: &registry.Lookup{}, versions: &registry.Lookup{}}
	for _, g := range groupsOf(s.workspace.GetImages()) {
		followed, err := c.findFollowed(s.Context(), g)
		must.NoError(s, err)
		for _, image := range g {
			for _, v := range followed[image.GetName()] {
				v.FirstSeenAt = cmp.Or(image.GetFinding().Version(v.GetNumber()).GetFirstSeenAt(), now)
			}
			image.Finding = &outdatedpb.Finding{Followed: followed[image.GetName()]}
		}
	}
	return c
}

func (s *site) takes(c *Check, isWeekly bool, want string) {
	s.Helper()
	c.isWeekly = isWeekly
	ch := &chooser{Check: c}
	ch.choose(s.Context())
	var got []string
	for _, build := range ch.plan.Builds {
		got = append(got, strings.TrimPrefix(build.GetImage(), s.host))
	}
	if strings.Join(got, " ") != want {
		s.Errorf("the update takes %q, want %q", got, want)
	}
}

func TestAnUpdateStaysWithinItsSetting(t *testing.T) {
	for follow, want := range map[string]string{
		"":      "own/pinned:1.2.4",
		"patch": "wiki:1.2.4 own/pinned:1.2.4 library/mariadb:11.4.5",
		"minor": "wiki:1.3.0 own/pinned:1.2.4 library/mariadb:11.4.5",
	} {
		s := newSite(t, follow, "web=wiki:1.2.3", "a=own/pinned:1.2.3 patch", "b=other/held:1.2.3 none", "db=library/mariadb:11.4.2")
		s.publish("wiki:1.2.4", "wiki:1.3.0", "wiki:1.4.0-rc1", "wiki:2.0.0", "own/pinned:1.2.4", "own/pinned:1.3.0", "other/held:1.2.4")
		s.publish("library/mariadb:11.4.5", "library/mariadb:11.8.2")
		s.takes(s.check(0), false, want)
	}
}

func TestImagesThatShareAVersionMoveTogether(t *testing.T) {
	s := newSite(t, "", "server=immich/server:v1.120.0 minor", "ml=immich/learning:v1.120.0-cuda")
	s.publish("immich/server:v1.121.0")
	s.takes(s.check(0), false, "")
	s.publish("immich/learning:v1.121.0-cuda", "immich/server:v1.122.0", "immich/learning:v1.122.0")
	s.takes(s.check(0), false, "immich/server:v1.121.0 immich/learning:v1.121.0-cuda")
}

func TestAWeeklyUpdateKeepsUpWithDailyReleases(t *testing.T) {
	s := newSite(t, "patch", "web=wiki:1.0.0")
	for day := 1; day <= 3; day++ {
		s.publish(fmt.Sprint("wiki:1.0.", day))
		s.takes(s.check(1), true, "")
	}
	s.publish("wiki:1.0.4")
	s.takes(s.check(2), true, "wiki:1.0.2")

	web := s.workspace.Image("web")
	web.Tried = []string{web.GetFinding().Version("1.0.2").GetDigest()}
	s.takes(s.check(0), true, "wiki:1.0.1")
	s.takes(s.check(0), false, "wiki:1.0.4")

	for day := 5; day < 30; day++ {
		s.publish(fmt.Sprint("wiki:1.0.", day))
		s.check(1)
	}
	if followed := web.GetFinding().GetFollowed(); len(followed) != maxFollowed || followed[0].GetNumber() != "1.0.29" {
		t.Errorf("the finding has %v", followed)
	}
}

func (s *site) alias(image, tag string) { must.NoError(s, crane.Tag(s.host+image, tag)) }

func (s *site) digestOf(image string) string {
	digest, err := crane.Digest(s.host + image)
	must.NoError(s, err)
	return digest
}

func TestAnUpdateGoesNoHigherThanLatestUnlessItIsAhead(t *testing.T) {
	for serving, want := range map[string]string{"2.3.1": "flows:2.3.4", "2.4.0": "flows:2.4.1"} {
		s := newSite(t, "minor", "web=flows:"+serving)
		s.publish("flows:2.3.4", "flows:2.4.1")
		s.alias("flows:2.3.4", "latest")
		s.takes(s.check(0), false, want)
	}
}

func TestAfterAFailureAWeeklyUpdateTakesSmallerSteps(t *testing.T) {
	s := newSite(t, "minor", "web=forge:7.2.1")
	s.publish("forge:7.2.5", "forge:7.2.9", "forge:7.3.1", "forge:7.3.5", "forge:7.4.1", "forge:7.5.0")
	web := s.workspace.Image("web")
	for _, want := range []string{"forge:7.5.0", "forge:7.3.5", "forge:7.2.9", ""} {
		s.check(0)
		s.takes(s.check(7), true, want)
		if want != "" {
			web.Tried = append(web.Tried, s.digestOf(want))
		}
	}
}

func TestACalendarVersionKeepsItsMonth(t *testing.T) {
	s := newSite(t, "minor", "a=one/ubuntu:24.04", "b=two/tool:23.10.1", "c=three/wiki:24.1.0")
	s.publish("one/ubuntu:24.10", "two/tool:23.04.0", "two/tool:23.10.2", "two/tool:23.11.0", "three/wiki:24.10.0")
	c := s.check(0)
	s.takes(c, false, "two/tool:23.10.2 three/wiki:24.10.0")

	ubuntu := s.workspace.Image("a")
	ubuntu.Finding.NewerVersions = []string{"24.10"}
	if why := c.whyNotNewer(ubuntu); !strings.Contains(why, "24.10 is a later calendar release") {
		t.Errorf("the reason is %q", why)
	}
}

func TestOnlyAPlainUpdateByHandLetsLatestChangeTheMajorVersion(t *testing.T) {
	s := newSite(t, "", "web=notes:latest")
	s.workspace.Window.MinAge = nil
	s.publish("notes:1.9.0", "notes:2.0.0", "notes:20270104")
	s.alias("notes:2.0.0", "2")
	c, web := s.check(0), s.workspace.Image("web")
	web.State, web.Digest = outdatedpb.State_STATE_OUTDATED, s.digestOf("notes:1.9.0")
	found := &outdatedpb.Finding{Digest: web.GetDigest(), NewestDigest: s.digestOf("notes:2.0.0")}
	c.addNumbers(t.Context(), web, found)
	web.Finding = found

	s.takes(c, true, "")
	s.takes(c, false, "notes:latest")
	build := &jobpb.Build{App: "web", Image: web.GetTag(), Digest: found.GetNewestDigest()}
	if got := c.Describe(build); !strings.HasSuffix(got, "notes:latest (2.0.0) instead of 1.9.0") {
		t.Errorf("the build is described as %q", got)
	}
	c.job.Spec.Follow = "minor"
	s.takes(c, false, "")
}

func TestBuildsAreSplitUnlessTheyShareAVersion(t *testing.T) {
	s := newSite(t, "minor", "api=shop/api:0.1.0", "search=find/search:latest", "worker=shop/worker:0.1.0")
	builds := []*jobpb.Build{
		{App: "api", Image: s.host + "shop/api:0.2.0", Digest: "a"},
		{App: "search", Image: s.host + "find/search:latest", Digest: "b"},
		{App: "worker", Image: s.host + "shop/worker:0.2.0", Digest: "c"},
	}
	c := s.check(0)
	if parts := c.Parts(builds); len(parts) != 2 || len(parts[0]) != 2 || parts[1][0] != builds[1] {
		t.Errorf("the parts are %v", parts)
	}
	if !c.MayBreak(builds[0]) || c.MayBreak(builds[1]) {
		t.Error("want only the step from 0.1 to 0.2 to need a rehearsal")
	}
}

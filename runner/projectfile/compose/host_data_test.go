package compose_test

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/compose"
	"waypoint/test/must"
)

func TestBindsStayAbsoluteOrRelativeInAnyOrder(t *testing.T) {
	binds := map[string]string{
		`"../up/a.ini:/app/etc/a.ini:ro"`:             "../up/a.ini:/app/etc/a.ini:ro",
		`"/srv/app:/app/etc/"`:                        "/srv/app:/app/etc",
		`"/srv/a..b:/ap"`:                             "/srv/a..b:/ap",
		`"${NONE:-../var}:/a"`:                        "../var:/a",
		`"/srv/v:${NONE:-/v}/w"`:                      "/srv/v:/v/w",
		`{type: bind, source: ../long, target: /app}`: "../long:/app",
	}
	items := slices.Sorted(maps.Keys(binds))
	random := rand.New(rand.NewPCG(3, 4))
	for range 10 {
		random.Shuffle(len(items), func(i, j int) { items[i], items[j] = items[j], items[i] })
		text := "services: {web: {image: x, volumes: [" + strings.Join(items, ", ") + "]}}"
		got := deployed(t, load(t, folder(t, files{"compose.yaml": text}), projectfile.Options{}), "web").Binds
		equal(t, text, slices.Sorted(slices.Values(got)), slices.Sorted(maps.Values(binds)))
	}
}

func TestOnlyDataDirectoriesOfTheMachineBecomeVolumes(t *testing.T) {
	dir := folder(t, files{"compose.yaml": `services:
  a: { image: x, volumes: ["/srv/a/b/:/1", "/srv/a-b:/2", "/srv/tv:/3", "/srv/x.db:/4", "/var/log:/5", "./own:/6"] }
  b: { image: x, volumes: ["/srv/a/b:/1:ro", "/srv/read:/2:ro", "/srv/tv/new:/3", "/:/host:ro"] }
`})
	draft, err := projectfile.FromCompose(dir, compose.Options{})
	must.NoError(t, err)
	equal(t, "directories", draft.HostData.Bound, map[string][]string{"/srv/a/b": {"a", "b"}, "/srv/a-b": {"a"}})

	draft, err = projectfile.FromCompose(dir, compose.Options{ToVolumes: []string{"/srv/a/b", "/srv/a-b"}})
	must.NoError(t, err)
	p := load(t, draft.Path, projectfile.Options{Draft: draft})
	equal(t, "a", deployed(t, p, "a").Volumes, []string{"host-srv-a-b:/1", p.Volumes[1].Name + ":/2"})
	equal(t, "b", deployed(t, p, "b").Volumes, []string{"host-srv-a-b:/1:ro"})
	equal(t, "origin", p.Volumes[1].MovedFrom, "/srv/a-b")
}

package oldhost

import (
	"strings"
	"testing"
)

func TestOnlyImagesFromTheirRepositoryHaveADigest(t *testing.T) {
	id := "sha256:" + strings.Repeat("a", 64)
	digest := "sha256:" + strings.Repeat("b", 64)
	for what, row := range map[string]struct{ listed, sources, want string }{
		"classic, pulled":           {"web@" + digest, "", digest},
		"classic, renamed":          {"other@" + digest, "", ""},
		"classic, built":            {"", "", ""},
		"containerd, pulled":        {"web@" + id, "library/web", id},
		"containerd, tag has moved": {"", "library/web", id},
		"containerd, renamed":       {"web@" + id, "library/other", ""},
		"containerd, built":         {"web@" + id, "", ""},
	} {
		for _, name := range []string{"web", "web:1", "docker.io/library/web"} {
			image := Image{Name: name, ID: id, repoDigests: strings.Fields(row.listed)}
			if got := image.Digest(strings.Fields(row.sources)); got != row.want {
				t.Errorf("%s: %s has the digest %q, want %q", what, name, got, row.want)
			}
		}
	}
}

func TestImageIDsBecomeNames(t *testing.T) {
	c := container{Image: "sha256:" + strings.Repeat("db", 32)}
	c.Config.Labels = map[string]string{label + "service": "Web_"}
	const made = "blog-web:dbdbdbdbdbdb"
	for given, want := range map[string]string{c.Image: made, "dbdbdbdbdbdb": made, "db": "db", "db@" + c.Image: "db@" + c.Image} {
		c.Config.Image = given
		if got := imageName("blog", c); got != want {
			t.Errorf("%s becomes %s, want %s", given, got, want)
		}
	}
}

package checkout

import (
	"fmt"
	"strings"
	"testing"

	"waypoint/internal/git/remote"
	"waypoint/test/must"
)

func TestCredentialsGoToNoOtherServer(t *testing.T) {
	const web, ssh = "https://example.com/a/b", "git@example.com:a/b"
	for _, c := range [][3]string{
		{web, "../c", "https://example.com/a/c secret"},
		{web, "https://me@example.com:443/c", "https://example.com:443/c secret"},
		{web, "git@example.com:a/c", "https://example.com/a/c secret, git@example.com:a/c own"},
		{web, "git@example.org:a/c", "git@example.org:a/c own, https://example.org/a/c"},
		{web, "http://example.com/c", "http://example.com/c"},
		{web, "https://example.com:8443/c", "https://example.com:8443/c"},
		{web, "https://example.com.example.org/c", "https://example.com.example.org/c"},
		{web, "https://me:theirs@example.org/c", "https://example.org/c theirs"},
		{ssh, "../c", "git@example.com:a/c secret"},
		{ssh, "ssh://git@example.com/c", "ssh://git@example.com/c secret"},
		{ssh, "git@example.org:c", "git@example.org:c own, https://example.org/c"},
		{ssh, "https://example.com/c", "https://example.com/c"},
	} {
		url, err := remote.ParseURL(c[0])
		must.NoError(t, err)
		sources, err := source{url: url, credentials: remote.Credentials{Password: "sec", Key: "ret"}}.sourcesOf(url, c[1])
		must.NoError(t, err)
		var got []string
		for _, s := range sources {
			got = append(got, strings.TrimSpace(fmt.Sprint(s.url, " ", s.credentials.Password, s.credentials.Key, map[bool]string{true: "own"}[s.ownSSH])))
		}
		if strings.Join(got, ", ") != c[2] {
			t.Errorf("%s in %s is from %q, want %s", c[1], c[0], got, c[2])
		}
	}
}

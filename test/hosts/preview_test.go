//go:build hosts

package hosts

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"regexp"
	"strings"
	"testing"
	"time"

	"waypoint/test/must"
)

const wordpressPreviews = `
x-waypoint:
  preview:
    from: default
    idle: 20s
    app: db
    prepare: [mariadb, -uroot, -pexample-root-password, wordpress, -e, "UPDATE wp_posts SET post_title = 'anonymous'"]
`

// CI makes the preview with a token that cannot see the site itself, while visitors write to that site.
func TestPreviewOfWordPress(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	live := deployWordPress(l)
	p := forked{l, "wordpress"}
	upIn(l, p.name, map[string]string{"compose.yaml": filesOf(l, wordpressExample)["compose.yaml"] + wordpressPreviews})
	login, err := Output(p.cmd("token", "create", "-subject=ci", "-project=wordpress", "-workspace=pr-*", "-format=env"))
	must.NoError(t, err)
	inCI := func(command string) string {
		return l.show(l.Laptop("sh", "-aec", fmt.Sprintf("%s\ncd ~/wordpress; waypoint %s", login, command)))
	}
	visitor := newClient(l.Dial)
	visitor.Jar, err = cookiejar.New(nil)
	must.NoError(t, err)
	showsPosts := func() error {
		posts, err := get(t.Context(), visitor, urlOf("wordpress-pr-7")+"?rest_route=/wp/v2/posts")
		if err == nil && strings.Count(posts, `"anonymous"`) < 2 {
			err = fmt.Errorf("the prepared posts are missing in %.500s", posts)
		}
		return err
	}
	awaitSleep := func() {
		l.Until(recovery, func() error {
			return l.wantOutput(`(?s)asleep.*asleep`, "status", "-project=wordpress", "-workspace=pr-7")
		})
	}
	writer := awaitVolumes(l, p.name, isWhole).GetWriter()
	before := objectsOf(l)

	verify := visitAll(l, live)
	inCI("preview up 7")
	verify()
	l.Until(time.Minute, func() error {
		link := regexp.MustCompile(`http\S+`).FindString(inCI("open -workspace=pr-7 -app=wordpress"))
		_, err := request(t.Context(), visitor, http.MethodGet, link, "", http.StatusSeeOther)
		return err
	})
	l.Until(time.Minute, showsPosts)
	if uploads := inCI("exec -workspace=pr-7 -app=wordpress -- find /var/www/html/wp-content/uploads -type f"); uploads == "" {
		t.Error("the preview has no uploads")
	}

	awaitSleep()
	inCI("status -workspace=pr-7")
	began := time.Now()
	must.NoError(t, showsPosts())
	t.Logf("WordPress and MariaDB woke in %s", time.Since(began).Round(100*time.Millisecond))

	awaitSleep()
	other := map[string]string{"a": "b", "b": "c", "c": "b"}[writer]
	l.PowerOff(other)
	l.Until(recovery, showsPosts)
	l.PowerOn(other)
	l.Until(recovery, func() error { return l.wantOutput(`(?s)(STATE_ATTACHED.*){3}`, "runner", "list", "-json") })

	inCI("preview destroy 7 -auto-approve")
	wantNothingNew(l, before)
	live.wantAll(l)
}

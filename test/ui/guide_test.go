package ui

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/target"
	"github.com/chromedp/chromedp"

	"waypoint/internal/bucket/recovery"
	"waypoint/internal/wait"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/s3"
)

// The domain and the address of the empty cluster.
const (
	firstDomain = "apps.first.test"
	firstAddr   = "127.0.0.20"
)

// hasDone waits until exactly these steps of the guide are done.
func (b *browser) hasDone(steps string) {
	b.t.Helper()
	b.reaches("First backup")
	b.poll(fmt.Sprintf(`[...document.querySelectorAll(".guide .done")].map(e => e.id.slice(5)).join(" ") === %q`, steps))
}

func TestTheStartPageLeadsThroughTheFirstSteps(t *testing.T) {
	c := startEmptyCluster(t)
	link, err := c.Run(t.Context(), "ui", "-link")
	must.NoError(t, err)
	b, h := open(t), mouse{}
	b.expect("a request to https://" + firstAddr)
	b.expect("a request to https://waypoint." + firstDomain)
	b.do("open the link", chromedp.Navigate(lastLine(link)))
	h.press(b, "Log in")
	h.press(b, "Set the domain")
	h.fill(b, "Domain", firstDomain)
	h.press(b, "Save the domain")
	b.reaches("missing")
	b.hasDone("")
	inspect(b, "guide")
	site.hasWildcard.Store(true)
	defer site.hasWildcard.Store(false)
	b.hasDone("domain")

	h.press(b, "Turn on HTTPS")
	b.reaches("ACME server")
	b.replaceValue("directory", "https://"+c.Nodes[0].HTTP+"/no-acme")
	h.press(b, "Agree and order")
	b.reaches("No certificate was issued for waypoint." + firstDomain)
	b.hasDone("domain")
	certFile := addWildcardCertificate(t, c)
	h.press(b, "Continue at waypoint."+firstDomain+":9704")
	h.press(b, "Log in")
	h.press(b, "Not now")
	b.hasDone("domain https")

	connectBucket(b, c)
	h.press(b, "Start with WordPress")
	b.poll(`document.getElementById("text").value.includes("image: wordpress")`)

	b.expect("status of 40")
	for _, path := range []string{"/metrics", "/readyz"} {
		b.do("open "+path, chromedp.Navigate("https://waypoint."+firstDomain+":9704"+path))
		b.shows("here is no page")
	}
	b.do("open the link again", chromedp.Navigate(lastLine(link)))
	b.shows("link has been used")

	// The command serves the UI itself if the cluster answers slowly.
	wait.For(t, 2*patience, "a link in the cluster's domain", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(10*time.Second))
		defer cancel()
		ui := c.Command(ctx, "ui")
		ui.Env = append(ui.Env, "SSL_CERT_FILE="+certFile)
		printed, err := ui.Output()
		return err == nil && strings.HasPrefix(string(printed), "https://waypoint."+firstDomain)
	})
}

// connectBucket also compares the downloaded recovery file with that of "backup setup".
func connectBucket(b *browser, c *harness.Cluster) {
	t, h := b.t, mouse{}
	store := s3.StartInMemory(t, "127.0.0.1:0")
	h.press(b, "Connect a bucket")
	h.fill(b, "Bucket", s3.Bucket)
	h.fill(b, "Endpoint", store.Endpoint)
	h.fill(b, "Access key ID", "wrong")
	h.fill(b, "Secret access key", s3.SecretAccessKey)
	h.fill(b, "Certificate authority", store.CA)
	b.expect("status of 400")
	h.press(b, "Try and save")
	b.shows("cannot use the store")
	inspect(b, "guide-bucket")
	b.replaceValue("key", s3.AccessKeyID)
	h.press(b, "Try and save")
	h.press(b, "Continue")
	b.hasDone("domain https")

	h.press(b, "Get the recovery file")
	b.reaches("Keep the recovery file")
	inspect(b, "guide-recovery")
	downloads := t.TempDir()
	tab := chromedp.FromContext(b.ctx)
	info, err := target.GetTargetInfo().Do(cdp.WithExecutor(b.ctx, tab.Target))
	must.NoError(t, err)
	allow := cdpbrowser.SetDownloadBehavior(cdpbrowser.SetDownloadBehaviorBehaviorAllow).WithDownloadPath(downloads)
	must.NoError(t, allow.WithBrowserContextID(info.BrowserContextID).Do(cdp.WithExecutor(b.ctx, tab.Browser)))
	h.press(b, "Download the recovery file")
	written := filepath.Join(downloads, "written")
	_, err = c.Run(t.Context(), "backup", "setup", "-recovery-file="+written)
	must.NoError(t, err)
	want, err := os.ReadFile(written)
	must.NoError(t, err)
	wait.For(t, patience, "the recovery file", func() bool {
		got, _ := os.ReadFile(filepath.Join(downloads, recovery.DefaultName))
		return string(got) == string(want)
	})
	h.press(b, "Continue")
	b.hasDone("domain https bucket")

	b.do("replace the key", chromedp.Navigate("https://waypoint."+firstDomain+":9704/start/bucket"))
	h.fill(b, "Access key ID", s3.AccessKeyID)
	h.fill(b, "Secret access key", s3.SecretAccessKey)
	h.press(b, "Try and save")
	h.press(b, "Continue")
	b.hasDone("domain https")
}

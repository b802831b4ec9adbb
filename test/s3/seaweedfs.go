package s3

import (
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

// envCurrent is set by "make test-current", which has SeaweedFS in PATH.
const envCurrent = "WAYPOINT_TEST_CURRENT"

// startSeaweedFS runs SeaweedFS with the key and the bucket until the test ends, and returns a handler that passes requests on to it.
func startSeaweedFS(t testing.TB, program string) http.Handler {
	t.Helper()
	dir := t.TempDir()
	identities := fmt.Sprintf(`{"identities": [{"name": "test", "actions": ["Admin"],
		"credentials": [{"accessKey": %q, "secretKey": %q}, {"accessKey": %q, "secretKey": %[2]q}]}]}`, AccessKeyID, SecretAccessKey, SecondKeyID)
	output, err := os.Create(filepath.Join(dir, "log"))
	must.NoError(t, err)
	defer output.Close() // the process has its own descriptor

	// It needs eight ports, so it gets a loopback address of its own and keeps its default ones.
	ip := fmt.Sprintf("127.83.%d.%d", rand.IntN(256), 1+rand.IntN(254))
	// Its parts talk through sockets in /tmp that are named after those ports, so it gets a /tmp of its own too.
	const inOwnTmp = `mount -t tmpfs tmpfs /tmp && cd /tmp && printf %s "$0" >s3.json && exec "$@"`
	cmd := exec.Command("unshare", "--mount", "sh", "-c", inOwnTmp, identities,
		program, "server", "-dir=.", "-ip="+ip, "-ip.bind="+ip, "-master.peers=none", "-master.telemetry=false",
		"-master.volumeSizeLimitMB=256", "-volume.max=100", "-filer.localSocket=filer.sock",
		"-s3", "-s3.config=s3.json", "-s3.localSocket=s3.sock", "-s3.port.iceberg=0")
	cmd.Stdout, cmd.Stderr = output, output
	must.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			text, _ := os.ReadFile(output.Name())
			t.Logf("the end of the log of SeaweedFS:\n%s", text[max(0, len(text)-1000):])
		}
	})

	filer, gateway := net.JoinHostPort(ip, "8888"), net.JoinHostPort(ip, "8333")
	wait.For(t, 3*time.Minute, "the S3 gateway of SeaweedFS", func() bool {
		return status(t, http.MethodGet, "http://"+gateway+"/"+Bucket) == http.StatusForbidden
	})
	if got := status(t, http.MethodPost, "http://"+filer+"/buckets/"+Bucket+"/"); got != http.StatusCreated { // a bucket is a folder
		t.Fatalf("create the bucket in SeaweedFS: status %d", got)
	}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: gateway}) // it keeps the header Host, which is signed
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	return proxy
}

// status returns the status of the answer to a request without a signature, or 0 if there is none.
func status(t testing.TB, method, address string) int {
	request, err := http.NewRequestWithContext(t.Context(), method, address, nil)
	must.NoError(t, err)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	return response.StatusCode
}

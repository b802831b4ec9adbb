//go:build hosts

package hosts

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/crane"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"waypoint/test/must"
)

const largeImageSize = 500 << 20

const largeCompose = `services:
  large: {image: "` + registryAddr + `/large:1", ports: ["8080:8080"], stop_signal: SIGKILL}
`

// printTraffic prints how many bytes the runner and Docker have read and written, also through sockets.
const printTraffic = `for unit in waypoint-runner docker; do cat /proc/$(systemctl show --value --property=MainPID $unit)/io; done |
	awk '$1 == "rchar:" { read += $2 } $1 == "wchar:" { written += $2 } END { printf "%.0f %.0f", read, written }'`

// TestCostOfALargeImage compares the first "up" of a ready-made image with Docker alone, and measures an update.
func TestCostOfALargeImage(t *testing.T) {
	l := startNetwork(t)
	l.Add(Ready, "a")
	l.Waypoint("machine", "init", "root@a", "-domain="+Domain)
	serveRegistry(l)
	a := l.Machine("a")
	base := busyboxLayer(l)
	push := func(name, text string, bulk v1.Layer) {
		page, err := crane.Layer(map[string][]byte{"www/index.html": []byte(text)})
		must.NoError(t, err)
		pushLayers(l, name, v1.Config{Cmd: strings.Fields("/bin/busybox httpd -f -p 8080 -h /www")}, base, bulk, page)
	}

	push("peer:1", "peer", bulkLayer(l))
	began := time.Now()
	a.Run("docker run --detach " + registryAddr + "/peer:1")
	alone := time.Since(began)

	bulk := bulkLayer(l)
	push("large:1", "first", bulk)
	began = time.Now()
	upIn(l, "large", map[string]string{"compose.yaml": largeCompose})
	first := time.Since(began)

	push("large:1", "second", bulk)
	before := strings.Fields(a.Run(printTraffic))
	l.Waypoint("update", "-project=large")
	awaitText(l, "a", urlOf("large"), "second")
	var share float64
	for i, text := range strings.Fields(a.Run(printTraffic)) {
		old, _ := strconv.ParseFloat(before[i], 64) // awk has printed them.
		now, _ := strconv.ParseFloat(text, 64)
		share = max(share, (now-old)/largeImageSize)
	}

	result := fmt.Sprintf(`the first "up" has taken %.1f s, %.2f times as long as Docker alone; an update has read or written %.0f %% of the image`,
		first.Seconds(), first.Seconds()/alone.Seconds(), 100*share)
	t.Log(result)
	if *bars && (first > 2*alone || share > 0.1) {
		t.Errorf("%s; want at most 2 times, and 10 %%", result)
	}
}

// busyboxLayer returns the files of the machine's own image.
func busyboxLayer(l *Lab) v1.Layer {
	archive, err := l.Machine("a").Command("docker export $(docker create busybox)").Output()
	must.NoError(l.t, err)
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive)), nil })
	must.NoError(l.t, err)
	return layer
}

// bulkLayer returns a new layer that compresses about as well as programs do.
func bulkLayer(l *Lab) v1.Layer {
	const count = 500
	files := map[string][]byte{}
	for i := range count {
		noise := make([]byte, largeImageSize/count/2)
		rand.Read(noise)
		files[fmt.Sprint("bulk/", i)] = hex.AppendEncode(nil, noise)
	}

	layer, err := crane.Layer(files)
	must.NoError(l.t, err)
	return layer
}

// pushLayers pushes an image to the registry of serveRegistry.
func pushLayers(l *Lab, name string, config v1.Config, layers ...v1.Layer) {
	file := &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, Config: config, RootFS: v1.RootFS{Type: "layers"}}
	image, err := mutate.ConfigFile(empty.Image, file)
	must.NoError(l.t, err)
	image, err = mutate.AppendLayers(image, layers...)
	must.NoError(l.t, err)

	dial := func(ctx context.Context, network, addr string) (conn net.Conn, err error) {
		err = l.inNetwork("a", func() (err error) {
			conn, err = (&net.Dialer{}).DialContext(ctx, network, addr)
			return err
		})
		return conn, err
	}
	transport := &http.Transport{DialContext: dial, DisableKeepAlives: true}
	must.NoError(l.t, crane.Push(image, registryAddr+"/"+name, crane.WithTransport(transport)))
}

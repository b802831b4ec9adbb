package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// peerScript serves a page that says whether its client is localhost. It listens on the address in LISTEN.
const peerScript = `mkdir /tmp/cgi-bin
cat >/tmp/cgi-bin/index.cgi <<'END'
#!/bin/sh
printf 'Content-Type: text/plain\r\n\r\n'
case $REMOTE_ADDR in *127.0.0.* | *::1]) echo "a local client at $LISTEN" ;; *) echo "a stranger at $LISTEN" ;; esac
END
chmod +x /tmp/cgi-bin/index.cgi
address=$LISTEN
[ "$LISTEN" != own ] || address=$(hostname -i)
exec httpd -f -p "${address%% *}:80" -h /tmp
`

const peerFile = `name: peer
services:
  web:
    image: busybox
    command: sh /serve
    environment: { LISTEN: %s }
    volumes: ["./serve:/serve:ro"]
    ports: ["8080:80"]
    stop_signal: SIGKILL
    x-waypoint: { %s }
`

func TestVisitorsOfAComposeServiceAreStrangersUnlessItHasHadLoopback(t *testing.T) {
	dockerd.Need(t)
	ctx := testContext(t)
	c := startCluster(t, 1)
	c.WorkDir = t.TempDir()
	must.NoError(t, os.WriteFile(filepath.Join(c.WorkDir, "serve"), []byte(peerScript), 0o600))
	destroyLater(t, c)
	for _, step := range []struct {
		listen, setting, client string
		warns                   bool
	}{
		{listen: "0.0.0.0", client: "a stranger"},
		{listen: "own", client: "a stranger"},
		{listen: "127.0.0.1", setting: "loopback: true", client: "a local client"},
		{listen: "0.0.0.0", client: "a local client", warns: true},
		{listen: "127.0.0.1", setting: "loopback: false", client: "a stranger"},
	} {
		file := fmt.Appendf(nil, peerFile, step.listen, step.setting)
		must.NoError(t, os.WriteFile(filepath.Join(c.WorkDir, "compose.yaml"), file, 0o600))
		if out := mustRun(t, c, ctx, "up"); strings.Contains(out, "still reach web from 127.0.0.1") != step.warns {
			t.Errorf("with %+v, up printed\n%s", step, out)
		}
		must.NoError(t, pageHas(ctx, c.Nodes[0], step.client+" at "+step.listen))
	}
}

//go:build kernel

package kernel

import (
	"os"
	"os/exec"
	"testing"

	"waypoint/test/must"
)

const project = `
project = "files"

app "store" {
  build {
    use "docker" {}
  }

  deploy {
    use "docker" {
      volumes = ["uploads:/data"]
    }
  }
}
`

const dockerfile = `FROM scratch
COPY busybox /bin/busybox
RUN ["/bin/busybox", "--install", "-s", "/bin"]
CMD ["sh", "-c", "grep /data /proc/mounts >/data/index.html && exec httpd -f -p $PORT -h /data"]
`

func TestInitAndADeployment(t *testing.T) {
	if os.Args[0] != "/test/program" {
		t.Skip(`this test sets up the machine on which it runs: use "make test-kernel"`)
	}
	run := func(script string) error {
		t.Log(script)
		shell := exec.CommandContext(t.Context(), "sh", "-ec", script)
		shell.Stdout, shell.Stderr = t.Output(), t.Output()
		return shell.Run()
	}
	defer func() {
		if t.Failed() {
			_ = run("journalctl --lines=100")
		}
	}()
	t.Chdir(t.TempDir())
	must.NoError(t, os.WriteFile("waypoint.hcl", []byte(project), 0o644))
	must.NoError(t, os.WriteFile("Dockerfile", []byte(dockerfile), 0o644))

	must.NoError(t, run("waypoint machine init root@a -domain=apps.example.com"))
	must.NoError(t, run("ip -oneline link show type wireguard | grep ."))
	must.NoError(t, run("cp /bin/busybox .; waypoint init; waypoint up"))
	must.NoError(t, run("busybox wget --header 'Host: store.apps.example.com' http://a/; cat index.html"))
	must.NoError(t, run("grep -q '/data btrfs' index.html"))
}

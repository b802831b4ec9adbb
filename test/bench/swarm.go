package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"waypoint/internal/handoff"
	"waypoint/test/dockerd"
	"waypoint/test/harness"
)

const (
	farHost = "far.localhost"
	webPort = "8080"
)

// swarmScript makes the engine a swarm, and gives its bridge an address for each server.
const swarmScript = `for n in 1 2 3; do ip address replace 198.18.0.$n/24 dev docker0; done
[ "$(docker info --format='{{.Swarm.ControlAvailable}}')" = true ] || docker swarm init --advertise-addr=198.18.0.1`

const certificateScript = `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=bench \
	-addext subjectAltName=DNS:` + webHost + `,DNS:` + farHost + ` -keyout key.pem -out cert.pem 2>&1`

// imageScript makes a certificate, and an image with the program in $0.
const imageScript = certificateScript + `
cp "$0" bench
printf 'FROM busybox\nCOPY bench cert.pem key.pem /\nCMD ["/bench", "` + webCommand + `", "/cert.pem", "/key.pem"]\n' >Dockerfile`

// addressScript prints the address at which the machine reaches the container of the app "web".
const addressScript = `docker exec "$(docker ps --quiet --filter=label=waypoint.app=web)" ip route get 198.18.0.1 |
	sed -n 's/.* src \([0-9.]*\).*/\1/p'`

// swarmApp takes the name of an app, and whether its entrypoint does all that it does on another machine.
const swarmApp = `app %q {
  build {
    use "docker" {}
  }
  deploy {
    use "docker" {
      service_port       = ` + webPort + `
      static_environment = { WAYPOINT_ENTRYPOINT_DISABLE_DIRECT = "%t" }
    }
  }
}
`

// inSwarm measures on three new nodes, with the web app as the services "web" and "far" of a swarm. The measurement
// gets the IP address of "web", and finds the certificate in the cluster's WorkDir.
func inSwarm(
	ctx context.Context, shared *harness.Cluster, measure func(c *harness.Cluster, app string) ([]row, error),
) ([]row, error) {
	return withSwarm(ctx, shared, func(c *harness.Cluster) ([]row, error) {
		app, err := deployServices(ctx, c)
		if err != nil {
			return nil, err
		}
		return measure(c, app)
	})
}

// withSwarm measures on three new nodes, with a runner whose engine is a swarm. The cluster's WorkDir is empty.
func withSwarm(
	ctx context.Context, shared *harness.Cluster, measure func(*harness.Cluster) ([]row, error),
) (rows []row, err error) {
	if _, err := dockerd.Dir(); err != nil {
		return nil, err // The swarm and the addresses must not be made on the real machine.
	}
	if err := dockerd.Start(); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(shared.Dir, urlName)
	if err != nil {
		return nil, err
	}
	c := harness.New(shared.Bin, dir)
	c.WorkDir = filepath.Join(dir, "web")
	c.Host = func(_ harness.Role, i int) harness.Host { return harness.Address(fmt.Sprint("198.18.0.", i+1)) }
	// All turns share the directory, because the engine keeps the volume that shows it.
	sockets := filepath.Join(shared.Dir, "sockets")
	err = errors.Join(os.Mkdir(c.WorkDir, 0o700), os.MkdirAll(sockets, 0o700), os.Setenv(handoff.EnvDir, sockets))
	if err != nil {
		return nil, err
	}
	if _, err := script(ctx, dir, swarmScript); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, harness.Stop(c)) }()
	if err := c.Start(ctx, 3); err != nil {
		return nil, err
	}
	// The swarm gets its images from the runner's registry.
	stopRunner, err := startServer(ctx, "127.0.0.1:9705", c.Command(ctx, "runner", "agent", "-swarm"))
	if err != nil {
		return nil, err
	}
	defer stopRunner()
	defer func() { _, _ = c.Run(context.WithoutCancel(ctx), "destroy", "-auto-approve") }() // the nodes end next
	return measure(c)
}

// deployServices deploys the two apps, and returns the IP address of "web".
func deployServices(ctx context.Context, c *harness.Cluster) (string, error) {
	if _, err := script(ctx, c.WorkDir, imageScript); err != nil {
		return "", err
	}
	project := `project = "web"` + "\n" + fmt.Sprintf(swarmApp, "web", false) + fmt.Sprintf(swarmApp, "far", true)
	if err := os.WriteFile(filepath.Join(c.WorkDir, "waypoint.hcl"), []byte(project), 0o600); err != nil {
		return "", err
	}
	if _, err := c.Run(ctx, "up"); err != nil {
		return "", err
	}
	if _, err := c.Run(ctx, "operator", "certificate", "add", "-cert=cert.pem", "-key=key.pem"); err != nil {
		return "", err
	}
	services, err := script(ctx, c.Dir, "docker service ls --quiet")
	if err != nil || len(strings.Fields(services)) != 2 {
		return "", fmt.Errorf("the swarm has the services %q, want two: %v", services, err)
	}
	return script(ctx, c.Dir, addressScript)
}

// script runs a shell script in a folder, with this program as $0, and returns what it prints.
func script(ctx context.Context, dir, text string) (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, "sh", "-ec", text, self)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "DOCKER_BUILDKIT=1")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", text, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

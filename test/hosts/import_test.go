//go:build hosts

package hosts

import (
	"context"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
)

var importMB = flag.Int("import-mb", 2048, "the megabytes of files that each site of TestRunningSitesMoveIn has")

// oldWordPress is laid out as by Dokploy. Its database has only the volume of its image.
const oldWordPress = `mkdir -p /etc/dokploy/compose/wordpress/code && cd /etc/dokploy/compose/wordpress/code
install -d -o 33 -g 33 ../files/uploads ../files/uploads/bulk
echo 'Disallow: /private' >../files/robots.txt
echo "DB_PASSWORD='pa\$s word'" >.env
cat >docker-compose.yml <<'EOF'
services:
  wordpress:
    image: wordpress:7
    restart: always
    ports: ["8080:80"]
    depends_on: [db]
    networks: [default, dokploy-network]
    labels: ['traefik.http.routers.blog.rule=Host("blog.example.org")']
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_USER: ${FROM_SHELL}
      WORDPRESS_DB_PASSWORD: ${DB_PASSWORD}
    volumes:
      - html:/var/www/html
      - ../files/uploads:/var/www/html/wp-content/uploads
      - ../files/uploads/bulk:/bulk:ro
      - ../files/robots.txt:/etc/robots.txt:ro
  db:
    image: mariadb:10.11
    restart: always
    environment:
      MARIADB_DATABASE: wordpress
      MARIADB_USER: ${FROM_SHELL}
      MARIADB_PASSWORD: ${DB_PASSWORD}
      MARIADB_ROOT_PASSWORD: example-root-password
volumes:
  html:
networks:
  dokploy-network: {external: true}
EOF
docker network create dokploy-network
FROM_SHELL=blogger docker compose --project-name wordpress up --detach
docker tag busybox wordpress:7`

// oldGitea is laid out as an application of Coolify, whose labels name a directory that is gone.
const oldGitea = `mkdir -p /artifacts/x /data/coolify/applications && cd /artifacts/x
echo SERVICE_FQDN_GITEA=git.example.org >.env
cat >docker-compose.yaml <<'EOF'
services:
  gitea:
    image: gitea/gitea:1.25
    container_name: gitea-k8s0c4
    restart: unless-stopped
    ports: ["80:3000"] # so that it answers in place of the proxy
    env_file: [.env]
    networks: [k8s0c4]
    volumes: ["k8s0c4_data:/data"]
    labels:
      - caddy_0=https://git.example.org
      - caddy_0.encode=zstd gzip
      - caddy_0.handle_path=/*
      - caddy_0.handle_path.0_reverse_proxy={{upstreams 3000}}
      - caddy_0.header=-Server
      - caddy_0.try_files={path} /index.html /index.php
volumes:
  k8s0c4_data: {name: k8s0c4_data}
networks:
  k8s0c4: {name: k8s0c4, external: true}
EOF
docker network create k8s0c4
docker compose --project-name k8s0c4 --env-file .env up --detach
mv /artifacts/x /data/coolify/applications/k8s0c4`

func TestRunningSitesMoveIn(t *testing.T) {
	l := startWithOldHost(t)
	moveSites(l)
	subtest(l, "by hand", fillBeforeFirstStart)
}

func TestSitesMoveInFromContainerdsStore(t *testing.T) {
	l := startWithOldHost(t)
	old := l.Machine("d")
	old.Run("docker save --output=/var/tmp/sites.tar wordpress:7 mariadb:10.11")
	installNewDocker(t, old)
	wantAll(t, old.Run("docker load --input=/var/tmp/sites.tar && docker info"), "io.containerd.snapshotter.v1")
	moveSites(l)
}

// startWithOldHost starts a cluster, and the machine d with Docker Compose beside it.
func startWithOldHost(t *testing.T) *Lab {
	l := Start(t, Ready)
	l.Init()
	l.Add(Ready, "d")
	feed(l, "../docker-compose/bin/docker-compose", "install -D /dev/stdin /usr/local/lib/docker/cli-plugins/docker-compose")
	return l
}

func moveSites(l *Lab) {
	subtest(l, "WordPress", moveWordPress)
	subtest(l, "Gitea", moveGitea)
}

// fillBeforeFirstStart follows the guide's steps for a directory that is too large to be sent with its project.
func fillBeforeFirstStart(l *Lab) {
	const script = `set -e; cd; mkdir -p album/uploads; cd album; echo beach >uploads/photo
		echo 'services: {album: {image: busybox, pull_policy: never, command: [httpd, -f, -h, /up], ports: ["80:80"],
		  volumes: ["./uploads:/up"]}}' >compose.yaml
		waypoint volume create dir-uploads
		waypoint volume cp ./uploads/. dir-uploads:/
		echo uploads >>.dockerignore
		waypoint up
		waypoint exec -- cat /up/photo
		waypoint destroy -auto-approve
		waypoint volume cp dir-uploads:/ - | tar -xO photo`
	harness.Prints(l.t, l.Laptop("sh", "-c", script), 0, "beach")
}

// feed gives a cached file to a script on the old host.
func feed(l *Lab, name, script string) {
	file, err := os.Open(cached(name))
	must.NoError(l.t, err)
	defer file.Close()
	cmd := l.Machine("d").Command(script)
	cmd.Stdin = file
	_, err = Output(cmd)
	must.NoError(l.t, err)
}

// viaOldProxy stands in for the old host's proxy, which leads to a published port.
func viaOldProxy(l *Lab, port string) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		return l.Dial(ctx, network, strings.Replace(addr, Addr("d")+":80", Addr("d")+":"+port, 1))
	}
}

func moveWordPress(l *Lab) {
	l.Machine("d").Run("set -e\n" + oldWordPress)
	dial := viaOldProxy(l, "8080")
	var app *wordpress
	l.Until(recovery, func() (err error) {
		app, err = installWordPress(l.t.Context(), dial.clientOf(Addr("d")), urlOf("wordpress"))
		return err
	})
	s := &site{Ledger: NewLedger(app, dial), project: "wordpress", pause: time.Second, check: checkMariaDB}
	m := beginMove(l, s, "ssh://ubuntu@d/wordpress", "/etc/dokploy/compose/wordpress/files/uploads/bulk")
	m.try("wp-login.php", "/var/www/html")
	m.finish("blog.example.org", "/bulk", "/var/www/html")
	harness.Prints(l.t, m.exec("default", "cat /etc/robots.txt"), 0, "/private")
	wantAll(l.t, l.Machine("d").Run("docker inspect wordpress-db-1"), "unless-stopped")
}

func moveGitea(l *Lab) {
	feed(l, "gitea.tar", `docker import -c 'ENV PATH=/usr/local/bin:/usr/bin' -c 'CMD ["run-gitea", "web"]' - gitea/gitea:1.25`)
	l.Machine("d").Run("set -e\n" + oldGitea)
	dial := viaOldProxy(l, "80")
	l.Until(recovery, func() error {
		_, err := get(l.t.Context(), dial.clientOf(Addr("d")), urlOf("gitea"))
		return err
	})
	l.Machine("d").Run("docker exec gitea-k8s0c4 run-gitea admin user create --username=ann --password=example-password " +
		"--email=ann@example.com --must-change-password=false")
	s := &site{Ledger: NewLedger(giteaPackages{}, dial), project: "gitea", pause: time.Second}
	s.check = func(*Lab) error { return nil } // The ledger reads every row and its file.
	m := beginMove(l, s, "ssh://root@d/k8s0c4", "/var/lib/docker/volumes/k8s0c4_data/_data/bulk")
	m.try("ann", "/data")

	harness.Prints(l.t, m.interrupt("TERM", "deploy gitea"), 0, "old containers run again")
	awaitWrites(l, s)
	harness.Prints(l.t, m.interrupt("KILL", "Stopping the old"), 0, "Stopping the old")

	// A start that damages the copy and then fails must leave the old site serving, and must not harm the next attempt.
	override := filepath.Join(l.Home(), "gitea", "compose.override.yaml")
	const failing = `services: {gitea: {command: [sh, -c, "echo >/data/bulk/aaaa; echo >/data/stray; exit 1"]}}`
	must.NoError(l.t, os.WriteFile(override, []byte(failing), 0o600))
	harness.Prints(l.t, m.command("-finish", approve), 1, "old containers run again")
	awaitWrites(l, s)
	must.NoError(l.t, os.Remove(override))
	m.try("ann", "/data")
	m.finish("git.example.org", "/data/bulk", "/data")
	// No registry has the image, and only one engine has pulled it for a job.
	upIn(l, "gitea", nil, "-force", "-host=c")
	s.wantAll(l)
}

// siteMove is the import of a site whose app has the name of its project.
type siteMove struct {
	*site
	lab            *Lab
	source, digest string
	stopWriting    func()
}

const digestOfFiles = `{ stat -c '%n %u %g %a %Y' *; cat *; } | md5sum`

// beginMove fills a directory of the old site with one large file and many small ones, and starts a visitor there.
func beginMove(l *Lab, s *site, source, bulk string) *siteMove {
	const fill = `set -e; mkdir -p %[1]s; cd %[1]s; head -c %[2]dM /dev/urandom >large
		head -c %[2]dM /dev/urandom | split -a 4 -b 128K - ''; chown 33:34 *; chmod 640 large; `
	m := &siteMove{site: s, lab: l, source: source}
	m.digest = strings.TrimSpace(l.Machine("d").Run(fmt.Sprintf(fill, bulk, *importMB/2) + digestOfFiles))
	m.stopWriting = s.Start(l.t.Context(), s.pause, Addr("d"))
	l.t.Cleanup(m.stopWriting)
	awaitWrites(l, s)
	return m
}

func (m *siteMove) command(flags ...string) *exec.Cmd {
	args := []string{"env", "--chdir=" + m.lab.Home(), "waypoint", "import", "-name=" + m.project, m.source}
	return m.lab.Laptop(append(args, flags...)...)
}

// interrupt returns a command -finish that gets a signal once it has printed a text.
func (m *siteMove) interrupt(signal, text string) *exec.Cmd {
	const script = `cd; : >printed; waypoint import -finish -auto-approve -name="$1" "$2" >>printed 2>&1 &
		until grep -q -e "$4" -e ^Error printed; do sleep 0.1; done; kill -s "$3" $!; wait; cat printed`
	return m.lab.Laptop("sh", "-c", script, "sh", m.project, m.source, signal, text)
}

func (m *siteMove) exec(workspace, script string) *exec.Cmd {
	return m.lab.Laptop("waypoint", "exec", "-project="+m.project, "-app="+m.project, "-w="+workspace, "--", "sh", "-c", script)
}

// callOut returns a script that says whether it reaches a server on the laptop.
func (m *siteMove) callOut() string {
	listener := m.lab.Listen()
	server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	go server.Serve(listener)
	m.lab.t.Cleanup(func() { server.Close() })
	return fmt.Sprintf("timeout 5 wget -qO- http://%s/ && echo online || echo offline", listener.Addr())
}

// try runs the first command, visits a page of the trial, and leaves a stray file in one of its volumes.
func (m *siteMove) try(page, volume string) {
	l := m.lab
	link := regexp.MustCompile(`http://\S*import-trial\S*`).FindString(l.show(m.command()))
	url, _, _ := strings.Cut(link, "?")
	client := newClient(l.Dial)
	client.Jar, _ = cookiejar.New(nil) // It never fails.
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	_, err := request(l.t.Context(), client, http.MethodGet, url+page, "", http.StatusForbidden)
	must.NoError(l.t, err)
	_, err = request(l.t.Context(), client, http.MethodGet, link, "", http.StatusSeeOther)
	must.NoError(l.t, err)
	l.Until(time.Minute, func() error {
		_, err := get(l.t.Context(), client, url+page)
		return err
	})
	harness.Prints(l.t, m.exec("import-trial", "set -e; echo >"+volume+"/stray; "+m.callOut()), 0, "offline")
	harness.Prints(l.t, upCommand(l, m.project, nil), 1, "does not have all data")
	awaitWrites(l, m.site)
}

// finish runs the second command while visitors try both hosts, and then repeats both commands.
func (m *siteMove) finish(domain, bulk, volume string) {
	l := m.lab
	began := time.Now()
	stop := m.Start(l.t.Context(), m.pause, Addr("a"))
	defer stop()
	wantAll(l.t, l.show(m.command("-finish", approve)), domain+"  A  "+Addr("b"))
	m.stopWriting()
	awaitWrites(l, m.site)
	stop()
	var pause time.Duration
	for i, r := range m.confirmed[1:] {
		if r.confirmed.After(began) {
			pause = max(pause, r.confirmed.Sub(m.confirmed[i].confirmed))
		}
	}
	l.t.Logf("with %d MB, %s has confirmed no write for %s", *importMB, m.project, pause)
	if pause >= time.Minute {
		l.t.Error("the site was down for more than a minute")
	}
	harness.Prints(l.t, m.command(), 0, "has moved already")
	harness.Prints(l.t, m.command("-finish", "-json"), 0, `"finished": true`)
	m.wantAll(l)
	harness.Prints(l.t, m.exec("default", "cd "+bulk+" && "+digestOfFiles), 0, m.digest)
	harness.Prints(l.t, m.exec("default", "set -e; test ! -e "+volume+"/stray; "+m.callOut()), 0, "online")
	if strings.Contains(l.Waypoint("workspace", "list", "-project="+m.project), "import-trial") {
		l.t.Error("the trial is left")
	}
}

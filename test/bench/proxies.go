package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"waypoint/test/harness"
)

// proxyCommand makes this binary a reverse proxy from the first address to the second.
const proxyCommand = "proxy"

// nginxConfig has nginx's defaults but for a worker on each core, as in Debian, connections that stay open, and no
// files. It takes the scheme and the address of the app, the number of idle connections, and two addresses to listen on.
const nginxConfig = `daemon off;
worker_processes auto;
pid nginx-%[1]s.pid;
events {}
http {
  access_log off;
  client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
  proxy_max_temp_file_size 0;
  keepalive_requests 1000000;
  upstream app { server %[2]s; keepalive %[3]d; }
  server {
    listen %[4]s;
    listen %[5]s ssl http2;
    ssl_protocols TLSv1.3; ssl_certificate cert.pem; ssl_certificate_key key.pem;
    location / { proxy_pass %[1]s://app; proxy_http_version 1.1; proxy_set_header Connection ""; }
  }
}
`

// caddyConfig has Caddy's defaults but for its addresses and its certificate. It takes the handler, and two addresses.
const caddyConfig = `{
  "admin": {"disabled": true},
  "apps": {
    "tls": {"certificates": {"load_files": [{"certificate": "cert.pem", "key": "key.pem"}]}},
    "http": {"servers": {
      "plain": {"listen": [%[2]q], "automatic_https": {"disable": true}, "routes": [{"handle": [%[1]s]}]},
      "secure": {
        "listen": [%[3]q], "automatic_https": {"disable": true}, "routes": [{"handle": [%[1]s]}],
        "tls_connection_policies": [{}]
      }
    }}
  }
}
`

// traefikRoutes takes the URL of the app.
const traefikRoutes = `http:
  routers:
    plain: {entryPoints: [plain], rule: 'PathPrefix("/")', service: app}
    secure: {entryPoints: [secure], rule: 'PathPrefix("/")', service: app, tls: {}}
  services:
    app: {loadBalancer: {servers: [{url: %q}]}}
tls:
  certificates: [{certFile: cert.pem, keyFile: key.pem}]
`

// condaProgram returns the path of a program that test/bench/setup installs.
func condaProgram(name string) string {
	return filepath.Join(cmp.Or(os.Getenv("WAYPOINT_TEST_CACHE"), "/var/cache/waypoint-test"), "proxies", "bin", name)
}

// nginxProgram finds Debian's also for users who lack its folder in their PATH.
func nginxProgram() string {
	if path, err := exec.LookPath("nginx"); err == nil {
		return path
	}
	return "/usr/sbin/nginx"
}

// startNginx starts nginx in front of an app. The folder dir has the certificate.
func startNginx(ctx context.Context, dir string, app url.URL) (to target, stop func(), err error) {
	addrs, err := freeAddrs(2)
	if err != nil {
		return to, nil, err
	}
	config := filepath.Join(dir, "nginx-"+app.Scheme+".conf")
	text := fmt.Appendf(nil, nginxConfig, app.Scheme, app.Host, urlRequests, addrs[0], addrs[1])
	if err := os.WriteFile(config, text, 0o600); err != nil {
		return to, nil, err
	}
	stop, err = startServer(ctx, addrs[1], exec.Command(nginxProgram(), "-p", dir, "-c", config, "-e", "stderr"))
	return target{host: webHost, plain: addrs[0], secure: addrs[1]}, stop, err
}

// startCaddy starts Caddy in front of an app. The folder dir has the certificate.
func startCaddy(ctx context.Context, dir string, app url.URL) (to target, stop func(), err error) {
	addrs, err := freeAddrs(2)
	if err != nil {
		return to, nil, err
	}
	transport := ""
	if app.Scheme == "https" {
		transport = `, "transport": {"protocol": "http", "tls": {"insecure_skip_verify": true}}`
	}
	handler := fmt.Sprintf(`{"handler": "reverse_proxy", "upstreams": [{"dial": %q}]%s}`, app.Host, transport)
	config := filepath.Join(dir, "caddy-"+app.Scheme+".json")
	if err := os.WriteFile(config, fmt.Appendf(nil, caddyConfig, handler, addrs[0], addrs[1]), 0o600); err != nil {
		return to, nil, err
	}
	cmd := exec.Command(condaProgram("caddy"), "run", "--config", config)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+dir, "XDG_DATA_HOME="+dir)
	stop, err = startServer(ctx, addrs[1], cmd)
	return target{host: webHost, plain: addrs[0], secure: addrs[1]}, stop, err
}

// startTraefik starts Traefik in front of an app, with its defaults but for the calls to its makers. The folder dir has
// the certificate.
func startTraefik(ctx context.Context, dir string, app url.URL) (to target, stop func(), err error) {
	addrs, err := freeAddrs(2)
	if err != nil {
		return to, nil, err
	}
	routes := filepath.Join(dir, "traefik-"+app.Scheme+".yaml")
	if err := os.WriteFile(routes, fmt.Appendf(nil, traefikRoutes, app.String()), 0o600); err != nil {
		return to, nil, err
	}
	cmd := exec.Command(condaProgram("traefik"), "--global.checkNewVersion=false", "--global.sendAnonymousUsage=false",
		"--entryPoints.plain.address="+addrs[0], "--entryPoints.secure.address="+addrs[1],
		"--providers.file.filename="+routes, "--providers.file.watch=false", "--serversTransport.insecureSkipVerify=true")
	cmd.Dir = dir
	stop, err = startServer(ctx, addrs[1], cmd)
	if err != nil {
		return to, nil, err
	}
	// Traefik listens before it has read its routes.
	err = harness.Until(ctx, 10*time.Second, func() error {
		answer, err := http.Get("http://" + addrs[0])
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			return fmt.Errorf("start traefik: it answers with %s", answer.Status)
		}
		return nil
	})
	if err != nil {
		stop()
		return to, nil, err
	}
	return target{host: webHost, plain: addrs[0], secure: addrs[1]}, stop, nil
}

// serveProxy is the proxy that bursts are compared with: the standard library's,
// without anything in between.
func serveProxy(listen, to string) int {
	transport := &http.Transport{MaxIdleConnsPerHost: urlRequests}
	server := http.Server{Addr: listen, Protocols: new(http.Protocols), Handler: &httputil.ReverseProxy{
		Transport: transport,
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: to}) },
	}}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	err := server.ListenAndServe()
	fmt.Fprintln(os.Stderr, err)
	return 1
}

// startProxy starts the plain proxy in a process of its own.
func startProxy(ctx context.Context, app string) (addr string, stop func(), err error) {
	self, err := os.Executable()
	if err != nil {
		return "", nil, err
	}
	addrs, err := freeAddrs(1)
	if err != nil {
		return "", nil, err
	}
	stop, err = startServer(ctx, addrs[0], exec.Command(self, proxyCommand, addrs[0], app))
	return addrs[0], stop, err
}

// startServer starts a process and waits until it listens on addr.
func startServer(ctx context.Context, addr string, cmd *exec.Cmd) (stop func(), err error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	stop = func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // with its workers; it may have ended already
		_ = cmd.Wait()                                      // killed, as it should be
	}
	err = harness.Until(ctx, 10*time.Second, func() error {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			conn.Close()
		}
		return err
	})
	if err != nil {
		stop()
		return nil, fmt.Errorf("start %s: %w", filepath.Base(cmd.Path), err)
	}
	return stop, nil
}

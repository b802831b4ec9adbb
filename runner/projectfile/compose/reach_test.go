package compose_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/compose"
	"waypoint/test/must"
)

// entrances describes the URLs and ports of a project, as in "web url:80, git 2222/tcp:22".
func entrances(p *projectfile.Project) string {
	var all []string
	for _, app := range p.Apps {
		if !app.Service.GetWorker() {
			all = append(all, fmt.Sprintf("%s url:%d", app.Name, app.Service.GetPort()))
		}
		for _, port := range app.Ports {
			all = append(all, fmt.Sprintf("%s %d/%s:%d", app.Name, port.GetPublished(), port.GetProtocol(), port.GetTarget()))
		}
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

// told returns the warnings of a draft, and its sentences about URLs and ports.
func told(draft *projectfile.Draft) string {
	return draft.Warnings.Error() + "\n" + strings.Join(draft.Reach, "\n")
}

func TestWhatGetsAURLOrAPort(t *testing.T) {
	const rule = "traefik.http.routers.a.rule=Host(`shop.test`)"
	const port = "traefik.http.services.a.loadbalancer.server.port=4000"
	const uses = "traefik.http.routers.a.middlewares=m@docker"
	for _, c := range []struct{ web, other, want, says string }{
		{web: "", says: "No app gets a URL or a port, because no service publishes"},
		{web: `ports: ["3000:3000", "2222:22"]`, want: "web 2222/tcp:22, web url:3000", says: "App web publishes 2222,"},
		{web: `ports: ["5000:5000"]`, want: "web url:5000", says: "Nothing says that this port speaks HTTP"},
		{web: `ports: ["25:25", "4190:4190"]`, want: "web 25/tcp:25, web 4190/tcp:4190"},
		{web: `ports: ["7777:7777", "7777:7777/udp"]`, want: "web 7777/tcp:7777, web 7777/udp:7777"},
		{web: `ports: [{target: 4190, app_protocol: http}]`, want: "web url:4190"},
		{web: `ports: ["60-61:70-71/udp"]`, want: "web 60/udp:70, web 61/udp:71", says: "publishes 60-61/udp,"},
		{web: `ports: ["0.0.0.0:25:25", "[::]:25:25"]`, want: "web 25/tcp:25"},
		{web: `ports: ["1000-1300:1000-1300/udp", "25:25"]`, want: "web 25/tcp:25", says: "port 1000-1300/udp is not published"},
		{web: `ports: ["127.0.0.1:25:25"]`, says: "it is only for 127.0.0.1"},
		{other: `image: postgres, ports: ["5432:5432"]`, says: "belongs to a database"},
		{other: `image: postgres, ports: [{target: 5432, published: 5433, app_protocol: pg}]`, want: "other 5433/tcp:5432"},

		{web: `labels: ["` + rule + `", ` + port + `]`, want: "web url:4000", says: "hostname add -app=web shop.test"},
		{web: `deploy: {labels: [` + port + `]}`, want: "web url:4000"},
		{web: `expose: [4001], labels: ["` + rule + `"]`, want: "web url:4001"},
		{web: `ports: ["80:80"], labels: [` + port + `]`, want: "web url:80"},
		{web: `ports: ["23:2223"], labels: [` + port + `]`, want: "web 23/tcp:2223, web url:4000"},
		{web: `expose: [80], labels: [traefik.enable=false, ` + port + `]`},
		{web: `expose: [80], labels: [` + port + `, ` + uses + `]`, says: "middleware m@docker may keep visitors out"},
		{
			web:   `labels: [` + port + `, ` + uses + `]`,
			other: `image: x, labels: [traefik.http.middlewares.m.compress=true]`, want: "web url:4000",
		},
		{web: `labels: ["` + rule + " && ClientIP(`10.0.0.0/8`)" + `"]`, says: "rule with ClientIP may keep"},
		{web: `labels: [traefik.http.services.a.loadbalancer.server.port=1883]`, says: "known for another protocol"},
		{web: `labels: {caddy: shop.test, caddy.reverse_proxy: "{{upstreams 81}}"}`, want: "web url:81", says: "shop.test"},
		{web: `labels: {caddy.reverse_proxy: "{{upstreams}}", caddy.basic_auth.ann: x}`, says: "may keep visitors out"},
		{web: `labels: {caddy.reverse_proxy: "{{upstreams https 81}}"}`, says: "expects TLS"},

		{web: `expose: [22, 3000]`, want: "web url:3000", says: "to keep the port private"},
		{web: `expose: [3000], depends_on: [other]`, other: `image: x, expose: [8080]`, want: "web url:3000"},
		{web: `expose: [3000]`, other: `image: x, expose: [8080]`, says: "the files do not say which port"},
		{web: `expose: [3000]`, other: `image: x, ports: ["80:80"]`, want: "other url:80"},
		{web: `expose: [3000], network_mode: none`},
		{web: `environment: [SERVICE_URL_BILLING]`},
	} {
		text := "services:\n  web: {image: x, " + c.web + "}\n"
		if c.other != "" {
			text += "  other: {" + c.other + "}\n"
		}
		dir := folder(t, files{"compose.yaml": text})
		draft, err := projectfile.FromCompose(dir, compose.Options{})
		must.NoError(t, err)
		equal(t, text, entrances(load(t, dir, projectfile.Options{})), c.want)
		if got := told(draft); !strings.Contains(got, c.says) {
			t.Errorf("%sgot  %s\nwant %s", text, got, c.says)
		}
	}
}

func TestAServiceThatRunsWithoutAURLStaysPrivate(t *testing.T) {
	options := projectfile.Options{RunsWithoutURL: func(string) (bool, error) { return true, nil }}
	for web, want := range map[string]string{
		`expose: [3000]`:              "",
		`labels: [traefik.port=3000]`: "",
		`labels: [traefik.port=3000], ports: [{target: 3000, app_protocol: http}]`: "web url:3000",
	} {
		dir := folder(t, files{"compose.yaml": "services:\n  web: {image: x, " + web + "}\n"})
		equal(t, web, entrances(load(t, dir, options)), want)
		warnings := said(t, dir, options)
		if strings.Contains(warnings, "already runs without one") != (want == "") {
			t.Errorf("%s: got %s", web, warnings)
		}
	}
}

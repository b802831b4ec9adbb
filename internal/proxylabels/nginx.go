package proxylabels

import "strings"

// NginxSource is the Site.Source for nginx-proxy.
const NginxSource = "VIRTUAL_HOST"

// nginxInternal has the networks of nginx-proxy's file network_internal.conf.
const nginxInternal = "127.0.0.0/8 10.0.0.0/8 192.168.0.0/16 172.16.0.0/12"

// Nginx returns what variables tell nginx-proxy, or nil. Each route has one name. Further guards may be in the files
// of the proxy.
func Nginx(env map[string]string) *Site {
	site := &Site{Source: NginxSource, Port: parsePort(env["VIRTUAL_PORT"]), TLS: env["VIRTUAL_PROTO"] == "https"}
	hosts := items(env["VIRTUAL_HOST"])
	var route Route
	switch protocol := env["VIRTUAL_PROTO"]; {
	case env["VIRTUAL_HOST_MULTIPORTS"] != "":
		hosts = hostName.FindAllString(env["VIRTUAL_HOST_MULTIPORTS"], -1)
		route.Special = "takes ports and paths from VIRTUAL_HOST_MULTIPORTS"
	case protocol != "" && protocol != "http":
		route.Special = "speaks " + protocol + " to the service"
	case env["VIRTUAL_DEST"] != "":
		route.Special = changesPath
	}
	if env["NETWORK_ACCESS"] == "internal" {
		route.Guards = []Guard{{Name: "NETWORK_ACCESS", Description: "NETWORK_ACCESS=internal", Allow: items(nginxInternal)}}
	}
	for _, host := range hosts {
		if strings.HasPrefix(host, "~") {
			host = "*"
		}
		route.Names = names([]string{host}, env["VIRTUAL_PATH"])
		site.Routes = append(site.Routes, route)
	}
	if len(hosts) == 0 {
		return nil
	}
	return site
}

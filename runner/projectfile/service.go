package projectfile

import (
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/deploymentpb"
	"waypoint/internal/amount"
	"waypoint/internal/hclfile"
)

type (
	// urlBlock is about the requests that the app serves, and the URLs that it has in the cluster.
	urlBlock struct {
		Enabled      *bool     `hcl:"enabled,optional"` // false: a worker, which listens on no port and has no URL; default: true
		Port         *int      `hcl:"port,optional"`    // that the app listens on; default: it must listen on the one in the environment variable PORT
		PortRange    hcl.Range `hcl:"port,attr_value_range"`
		AutoHostname *bool     `hcl:"auto_hostname,optional"` // false: no URL, except for names from "waypoint hostname add"; default: true
		Private      bool      `hcl:"private,optional"`       // URLs of deployments open only with "waypoint open"
		Range        hcl.Range `hcl:",def_range"`

		Htpasswd             *string   `hcl:"htpasswd,optional"` // users who may visit, as in file(".htpasswd"); default: no password is needed
		HtpasswdRange        hcl.Range `hcl:"htpasswd,attr_value_range"`
		Allow                []string  `hcl:"allow,optional"` // networks and addresses that visitors must come from, such as "10.0.0.0/8"; default: all
		AllowRange           hcl.Range `hcl:"allow,attr_value_range"`
		Compress             bool      `hcl:"compress,optional"`   // compress text with gzip
		ErrorPage            string    `hcl:"error_page,optional"` // HTML for when the app does not answer, as in file("50x.html")
		ErrorPageRange       hcl.Range `hcl:"error_page,attr_value_range"`
		MaintenancePage      string    `hcl:"maintenance_page,optional"` // HTML for the time after "waypoint maintenance on"
		MaintenancePageRange hcl.Range `hcl:"maintenance_page,attr_value_range"`
	}
	// healthBlock says when an instance is ready. Without it, an instance is ready when it accepts connections on its port, or, if
	// it is a worker, when it has run for 5 seconds. At most one of http, tcp and command can be set.
	healthBlock struct {
		HTTP          string    `hcl:"http,optional"` // path of a GET request that must be answered with a status from 200 to 399
		HTTPRange     hcl.Range `hcl:"http,attr_value_range"`
		Host          string    `hcl:"host,optional"` // Host header of that request; default: the first of the app's names that it accepts
		HostRange     hcl.Range `hcl:"host,attr_value_range"`
		TCP           bool      `hcl:"tcp,optional"`      // the port must accept connections
		Command       []string  `hcl:"command,optional"`  // command in the instance that must exit with 0
		Interval      string    `hcl:"interval,optional"` // between checks of an instance that is ready; default: "10s"
		IntervalRange hcl.Range `hcl:"interval,attr_value_range"`
		Timeout       string    `hcl:"timeout,optional"` // for one check; default: "2s"
		TimeoutRange  hcl.Range `hcl:"timeout,attr_value_range"`
		Start         string    `hcl:"start,optional"` // how long an instance may take to become ready; default: "60s"
		StartRange    hcl.Range `hcl:"start,attr_value_range"`
		Range         hcl.Range `hcl:",def_range"`
	}
)

// applyService sets what the blocks say about the app's service. A block replaces an
// earlier one of its kind.
func (a *App) applyService(url *urlBlock, health *healthBlock) hcl.Diagnostics {
	var diags hcl.Diagnostics
	var at hcl.Range // of the last block
	s := a.Service
	if url != nil {
		at = url.Range
		a.Rules, diags = url.rules()
		s.Worker = url.Enabled != nil && !*url.Enabled
		s.NoHostname = s.Worker || url.AutoHostname != nil && !*url.AutoHostname
		s.Private, s.Port = url.Private, 0
		if url.Port != nil {
			if *url.Port < 1 || *url.Port > 65535 {
				diags = append(diags, hclfile.Invalid(url.PortRange, "Invalid port", "The port must be from 1 to 65535."))
			}
			s.Port = uint32(*url.Port)
		}
	}
	if health != nil {
		at = health.Range
		check, d := health.check()
		diags = append(diags, d...)
		start, d := duration("start", health.Start, health.StartRange)
		diags = append(diags, d...)
		s.Health, s.StartTimeout = check, start
	}
	if !at.Empty() && s.Worker && (s.Health.GetHttp() != "" || s.Health.GetTcp()) {
		diags = append(diags, hclfile.Invalid(at, "Health check without a port",
			"The app has no port, because its url block says enabled = false. Use a command to check it."))
	}
	return diags
}

// check returns the health check of the block, or nil if the block only sets how long a
// start may take.
func (b *healthBlock) check() (*deploymentpb.HealthCheck, hcl.Diagnostics) {
	kinds := 0
	for _, set := range []bool{b.HTTP != "", b.TCP, len(b.Command) > 0} {
		if set {
			kinds++
		}
	}
	switch {
	case b.Host != "" && b.HTTP == "":
		return nil, hcl.Diagnostics{hclfile.Invalid(b.HostRange, "Host without a request", `Only a check with http has a host. Add a path, such as http = "/healthz".`)}
	case !deploymentpb.ValidHost(b.Host):
		return nil, hcl.Diagnostics{hclfile.Invalid(b.HostRange, "Invalid host", `The host must be a name or an address, with or without a port, such as "shop.example.com".`)}
	case kinds > 1 || kinds == 0 && b.Interval+b.Timeout != "":
		return nil, hcl.Diagnostics{hclfile.Invalid(b.Range, "Invalid health check", "Set exactly one of http, tcp and command.")}
	case kinds == 0:
		return nil, nil
	}
	check := &deploymentpb.HealthCheck{Http: b.HTTP, Host: b.Host, Tcp: b.TCP, Command: b.Command}
	var diags, d hcl.Diagnostics
	if b.HTTP != "" && !strings.HasPrefix(b.HTTP, "/") {
		diags = append(diags, hclfile.Invalid(b.HTTPRange, "Invalid path", `The path must begin with "/", such as "/healthz".`))
	}
	check.Interval, d = duration("interval", b.Interval, b.IntervalRange)
	diags = append(diags, d...)
	check.Timeout, d = duration("timeout", b.Timeout, b.TimeoutRange)
	return check, append(diags, d...)
}

// duration parses an optional duration of at least a second.
func duration(name, text string, at hcl.Range) (*durationpb.Duration, hcl.Diagnostics) {
	if text == "" {
		return nil, nil
	}
	d, err := amount.ParseDuration(text)
	if err != nil || d < time.Second {
		return nil, hcl.Diagnostics{hclfile.Invalid(at, "Invalid duration",
			strconv.Quote(name)+" must be a duration of at least a second, such as \"10s\" or \"2m\", not "+strconv.Quote(text)+".")}
	}
	return durationpb.New(d), nil
}

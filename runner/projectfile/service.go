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

// urlBlock describes the requests that the app serves, and the [URLs](../guides/domains.md) that it has in the cluster.
type urlBlock struct {
	// Enabled can be set to false for a worker, which listens on no port and has no URL. The default is true.
	Enabled *bool `hcl:"enabled,optional"`
	// Port is the TCP port on which the app listens. By default, the app must listen on the port that it gets in the
	// environment variable `PORT`.
	Port      *int      `hcl:"port,optional"`
	PortRange hcl.Range `hcl:"port,attr_value_range"`
	// ExtraPorts lists further ports on which the app serves HTTP. Each gets
	// [a URL of its own](../guides/sites.md#serve-http-on-several-ports). It needs `port`. By default, there are none.
	ExtraPorts []uint16 `hcl:"extra_ports,optional"`
	// Loopback can be set to true so that the app
	// [sees its visitors as localhost](../guides/domains.md#what-apps-receive). The default is false.
	Loopback *bool `hcl:"loopback,optional"`
	// AutoHostname can be set to false so that the app gets no hostname by itself. It then has only the names from
	// `waypoint hostname add`. The default is true.
	AutoHostname *bool `hcl:"auto_hostname,optional"`
	// Private closes the URLs of single deployments to all visitors but those who come with a link from
	// `waypoint open`. The default is false.
	Private bool      `hcl:"private,optional"`
	Range   hcl.Range `hcl:",def_range"`

	// Login makes visitors [log in to the cluster](../guides/sites.md#put-a-login-in-front-of-an-app) first. The default is
	// false.
	Login *bool `hcl:"login,optional"`
	// LoginExcept lists paths that need no login, such as `"/api/hooks"`, each with all paths below it. By default,
	// there are none.
	LoginExcept []string `hcl:"login_except,optional"`
	// LoginOrigins lists origins, such as `"https://admin.example.com"`, whose pages may call the app as its visitors.
	// By default, only the names of the app's workspace may.
	LoginOrigins []string `hcl:"login_origins,optional"`
	// Htpasswd lists the users who may visit the app, with the hashes of their passwords, as in `file(".htpasswd")`.
	// By default, visitors need no password.
	Htpasswd      *string   `hcl:"htpasswd,optional"`
	HtpasswdRange hcl.Range `hcl:"htpasswd,attr_value_range"`
	// Allow lists the networks and addresses from which visitors must come, such as `"10.0.0.0/8"`. By default,
	// all addresses are allowed.
	Allow      []string  `hcl:"allow,optional"`
	AllowRange hcl.Range `hcl:"allow,attr_value_range"`
	// RemovedGuards lists which of `"login"`, `"htpasswd"` and `"allow"` a deployment may take away from the app. By
	// default, a deployment whose files lack one of the app's guards fails.
	RemovedGuards []string `hcl:"removed_guards,optional"`
	// Compress makes the servers compress the app's text responses with gzip. The default is false.
	Compress bool `hcl:"compress,optional"`
	// ErrorPage is the HTML that visitors get when the app does not answer, as in `file("50x.html")`. By default,
	// they get a short built-in message.
	ErrorPage      string    `hcl:"error_page,optional"`
	ErrorPageRange hcl.Range `hcl:"error_page,attr_value_range"`
	// MaintenancePage is the HTML that visitors get after `waypoint maintenance on`. By default, they get a short
	// built-in message.
	MaintenancePage      string    `hcl:"maintenance_page,optional"`
	MaintenancePageRange hcl.Range `hcl:"maintenance_page,attr_value_range"`
	// Concurrency is the number of requests that each server gives an instance at a time, or `"unlimited"`. By default,
	// there is a limit only while the app [is overloaded](../guides/sites.md#survive-too-many-visitors).
	Concurrency      *string   `hcl:"concurrency,optional"`
	ConcurrencyRange hcl.Range `hcl:"concurrency,attr_value_range"`
	// SynchronousReads can be set to false so that responses to GET requests do not
	// [wait for the copies of volumes](guarantees.md#confirmed-files-survive), or to true so that all of them do. By
	// default, they wait unless they are static files.
	SynchronousReads *bool `hcl:"synchronous_reads,optional"`
	// SynchronousWebsockets can be set to false so that the app's WebSocket messages do not wait for the copies of
	// volumes. The default is true.
	SynchronousWebsockets *bool `hcl:"synchronous_websockets,optional"`
}

// healthBlock says when an instance is ready. Set at most one of `http`, `tcp`, `command` and `image`. Without any,
// an instance is ready when it accepts connections on its port, and a worker is ready when it has run for 5 seconds.
type healthBlock struct {
	// HTTP is the path of a GET request, such as `"/healthz"`. The check passes if the response has a status from
	// 200 to 399. By default, no request is sent.
	HTTP      string    `hcl:"http,optional"`
	HTTPRange hcl.Range `hcl:"http,attr_value_range"`
	// Host is the Host header of the request for `http`. By default, the check tries the app's own hostnames and then
	// `localhost`, until the app answers with a status that is not from 400 to 499.
	Host      string    `hcl:"host,optional"`
	HostRange hcl.Range `hcl:"host,attr_value_range"`
	// TCP makes the check pass if the app's port accepts a connection. The default is false.
	TCP bool `hcl:"tcp,optional"`
	// Command is a program with its arguments that runs in the instance. The check passes if it exits with 0.
	// By default, no command runs.
	Command []string `hcl:"command,optional"`
	// Image runs the HEALTHCHECK of the image, if it has one, on the platform `docker`. Its settings are the defaults of
	// `interval`, `timeout` and `retries`, and can prolong `start`. The default is false.
	Image bool `hcl:"image,optional"`
	// MaxEarlyFailures is the number of failures, within five minutes of its deployment, after which an app with
	// `may_exit` is not started again. By default, there is no limit.
	MaxEarlyFailures uint32 `hcl:"max_early_failures,optional"`
	// Interval is the duration between two checks of an instance that is ready. The default is `"10s"`.
	Interval      string    `hcl:"interval,optional"`
	IntervalRange hcl.Range `hcl:"interval,attr_value_range"`
	// Timeout is the duration after which one check has failed. The default is `"2s"`.
	Timeout      string    `hcl:"timeout,optional"`
	TimeoutRange hcl.Range `hcl:"timeout,attr_value_range"`
	// Retries is the number of checks in a row that must fail, at their interval, to make an instance unready. By
	// default, a failed check is repeated once, after a second.
	Retries uint16 `hcl:"retries,optional"`
	// MaxStart is the longest duration for which a new instance that [makes progress](../guides/updates.md)
	// is waited for. The default is `"6h"`.
	MaxStart      string    `hcl:"max_start,optional"`
	MaxStartRange hcl.Range `hcl:"max_start,attr_value_range"`
	// MinReady is the duration for which a new instance must stay ready before it is released. The default is `"10s"` for
	// a worker without a check that replaces a healthy version. Other apps are released as soon as they are ready.
	MinReady      string    `hcl:"min_ready,optional"`
	MinReadyRange hcl.Range `hcl:"min_ready,attr_value_range"`
	// Start is the duration that a new instance may take to become ready. The default is `"60s"`.
	Start      string    `hcl:"start,optional"`
	StartRange hcl.Range `hcl:"start,attr_value_range"`
	Range      hcl.Range `hcl:",def_range"`
}

// applyService sets the app's service from a url block and a health block, either of which may be nil. Each block
// replaces all settings from an earlier block of its kind.
func (a *App) applyService(url *urlBlock, health *healthBlock) hcl.Diagnostics {
	var diags hcl.Diagnostics
	var at hcl.Range // the position of the last block that is applied
	service := a.Service
	if url != nil {
		at = url.Range
		a.Rules, diags = url.rules()
		a.RemovedGuards = url.RemovedGuards
		service.Worker = url.Enabled != nil && !*url.Enabled
		refusesHostname := url.AutoHostname != nil && !*url.AutoHostname
		service.NoHostname = service.Worker || refusesHostname
		service.Private = url.Private
		if url.Loopback != nil {
			service.OwnAddress = !*url.Loopback
		} else {
			service.OwnAddress = !service.Worker // A worker has no visitors.
		}
		service.Port = 0
		if url.Port != nil {
			if *url.Port < 1 || *url.Port > 65535 {
				diags = append(diags, hclfile.Invalid(url.PortRange, "Invalid port",
					"The port must be from 1 to 65535."))
			}
			service.Port = uint32(*url.Port)
		}
		service.ExtraPorts = nil
		for _, port := range url.ExtraPorts {
			service.ExtraPorts = append(service.ExtraPorts, uint32(port))
		}
		if err := service.CheckExtraPorts(); err != nil {
			diags = append(diags, hclfile.Invalid(at, "Invalid port", `In "extra_ports": `+err.Error()+"."))
		}
	}
	if health != nil {
		at = health.Range
		check, d := health.check()
		diags = append(diags, d...)
		start, d := duration("start", health.Start, health.StartRange)
		diags = append(diags, d...)
		service.Health, service.ImageHealth = check, nil
		if health.Image {
			service.Health, service.ImageHealth = nil, check
		}
		service.MaxEarlyFailures = health.MaxEarlyFailures
		service.StartTimeout = start
		service.MaxStart, d = duration("max_start", health.MaxStart, health.MaxStartRange)
		diags = append(diags, d...)
		service.MinReady, d = duration("min_ready", health.MinReady, health.MinReadyRange)
		diags = append(diags, d...)
	}
	checksPort := service.Health.GetHttp() != "" || service.Health.GetTcp()
	if !at.Empty() && service.Worker && checksPort {
		diags = append(diags, hclfile.Invalid(at, "Health check without a port",
			"The app has no port, because its url block says enabled = false. Use a command to check it."))
	}
	return diags
}

// check returns the health check of the block, or nil if the block only sets how long a
// start may take.
func (b *healthBlock) check() (*deploymentpb.HealthCheck, hcl.Diagnostics) {
	kinds := 0
	for _, set := range []bool{b.HTTP != "", b.TCP, len(b.Command) > 0, b.Image} {
		if set {
			kinds++
		}
	}
	hasTiming := b.Interval != "" || b.Timeout != "" || b.Retries > 0
	switch {
	case b.Host != "" && b.HTTP == "":
		return nil, hcl.Diagnostics{hclfile.Invalid(b.HostRange, "Host without a request",
			`Only a check with http has a host. Add a path, such as http = "/healthz".`)}
	case !deploymentpb.ValidHost(b.Host):
		return nil, hcl.Diagnostics{hclfile.Invalid(b.HostRange, "Invalid host",
			`The host must be a name or an address, with or without a port, such as "shop.example.com".`)}
	case kinds > 1 || (kinds == 0 && hasTiming):
		return nil, hcl.Diagnostics{hclfile.Invalid(b.Range, "Invalid health check",
			"Set exactly one of http, tcp, command and image.")}
	case kinds == 0:
		return nil, nil
	}
	check := &deploymentpb.HealthCheck{Http: b.HTTP, Host: b.Host, Tcp: b.TCP, Command: b.Command, Retries: uint32(b.Retries)}
	var diags, d hcl.Diagnostics
	if b.HTTP != "" && !strings.HasPrefix(b.HTTP, "/") {
		diags = append(diags, hclfile.Invalid(b.HTTPRange, "Invalid path",
			`The path must begin with "/", such as "/healthz".`))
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
			strconv.Quote(name)+" must be a duration of at least a second, such as \"10s\" or \"2m\", not "+
				strconv.Quote(text)+".")}
	}
	return durationpb.New(d), nil
}

package operator

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"

	"github.com/posener/complete"

	"waypoint/agent/edge/zone/check"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/amount"
)

// URLCheckCommand returns the command "operator url check".
func URLCheckCommand() *cli.Command {
	f := cli.NewFlags()
	var resolver string
	f.String(&resolver, "resolver", "", complete.PredictAnything,
		"IP `address` of the DNS resolver to ask, with a port unless it is 53; default: those in /etc/resolv.conf")
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Check that visitors reach the apps",
		Help: `It lists the DNS records that the cluster needs, and shows whether each one is there, missing or wrong.
It then connects to the ports of all servers at their public addresses, and to the hostnames of all apps.

All of that happens on this machine: run it outside of the servers' network to see what visitors see.

Exit code 0: everything works. 1: something does not. 3: the cluster could not be asked.`,
		Examples: `waypoint operator url check
			waypoint operator url check -resolver=192.0.2.53 -json`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) (err error) {
			checker := check.Checker{Dial: (&net.Dialer{}).DialContext}
			if checker.Resolvers, err = Resolvers(resolver); err != nil {
				return err
			}
			err = conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				return checker.Load(ctx, cc)
			})
			if err != nil {
				return asUnclear(err)
			}
			if checker.Settings.GetOff() {
				return errs.New(errs.Conflict,
					`URLs are off: turn them on with "waypoint operator url -domain=DOMAIN"`)
			}
			report := checker.Run(ctx)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if conn.JSON {
				err = output.Value(env.Stdout, report)
			} else {
				err = showURLReport(env.Stdout, env.Style(env.Stdout), report)
			}
			if err == nil && report.Problems > 0 {
				return cli.ExitCode(cli.ExitFailure)
			}
			return err
		},
	}
}

// Resolvers returns the address (IP:port) of the resolver that was given, or else the addresses of the system's
// resolvers.
func Resolvers(given string) (addrs []string, err error) {
	if addr, err := netip.ParseAddr(given); err == nil {
		return []string{netip.AddrPortFrom(addr, 53).String()}, nil
	}
	if _, err := netip.ParseAddrPort(given); err == nil {
		return []string{given}, nil
	}
	if given != "" {
		return nil, cli.Usagef("-resolver=%s: give an IP address, such as 192.0.2.53", given)
	}
	addrs = check.SystemResolvers()
	if len(addrs) == 0 {
		return nil, cli.Usagef("/etc/resolv.conf names no DNS resolver: give one with -resolver")
	}
	return addrs, nil
}

// showURLReport prints the result, then a table each for records, ports and hosts.
func showURLReport(w io.Writer, style output.Style, r *check.Report) error {
	var text strings.Builder
	paragraph := func(format string, args ...any) {
		text.WriteString("\n" + reportParagraph(output.Escape(fmt.Sprintf(format, args...))))
	}
	table := func(t *output.Table) {
		if t.Len() > 0 {
			text.WriteString("\n")
			_ = t.Write(&text) // Writing to a strings.Builder never fails.
		}
	}
	if r.Problems == 0 {
		text.WriteString(style.Good("No problems found.") + "\n")
	} else {
		text.WriteString(style.Bad(amount.Count(r.Problems, "problem")+" found.") + "\n")
	}
	switch {
	case r.Single:
		paragraph("With one server, your DNS host needs only a wildcard:")
	case r.Provider:
		paragraph("The servers keep these records at your DNS provider:")
	case r.Zone && strings.Count(r.Domain, ".") == 1:
		paragraph("The registrar of %s needs these records:", r.Domain)
	case r.Zone && r.Parent != "":
		paragraph("The DNS host of %s needs these records:", r.Parent)
	case r.Zone:
		paragraph("The DNS host of the domain above %s needs these records:", r.Domain)
	case r.Domain == "localhost":
		paragraph("APP.localhost is not in DNS. Set a domain with \"waypoint operator url -domain=DOMAIN\".")
	default:
		paragraph("No server has -dns-addr, so visitors may wait for a machine that is off. " +
			"Without it, your DNS host needs these records:")
	}
	records := output.NewTable("NAME", "TYPE", "VALUE", "STATE", "DETAIL")
	for _, record := range r.Records {
		records.Row(record.Name, record.Type, record.Value, string(record.State), record.Detail)
	}
	table(records)
	ports := output.NewTable("SERVER", "SERVICE", "ADDRESS", "STATE", "DETAIL")
	for _, port := range r.Ports {
		ports.Row(port.Server, port.Service, port.Addr, string(port.State), port.Detail)
	}
	table(ports)
	hosts := output.NewTable("URL", "APP", "STATE", "DETAIL")
	for _, host := range r.Hosts {
		hosts.Row(host.URL, host.App, string(host.State), host.Detail)
	}
	table(hosts)
	for _, host := range r.Hosts {
		if host.Advice != "" {
			paragraph("%s", host.Advice)
		}
	}
	_, err := io.WriteString(w, text.String())
	return err
}

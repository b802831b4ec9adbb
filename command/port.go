package command

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/portpb"
	"waypoint/command/cli"
	"waypoint/command/output"
)

func portListCommand() *cli.Command {
	f, list := newListFlags()
	list.conn = cli.ReadFlags(f)
	return &cli.Command{
		Synopsis: "List the TCP and UDP ports of apps, and the open ranges",
		Help:     filterHelp,
		Examples: `waypoint port list`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			return list.filtered(ctx, env, args, func(ctx context.Context, cc cli.Conn, ref *apppb.Ref) error {
				reply, err := portpb.NewPortServiceClient(cc).List(ctx, &portpb.ListRequest{App: ref})
				if err != nil {
					return fmt.Errorf("list ports: %w", err)
				}
				return list.conn.Show(env, reply, func(w io.Writer) error {
					const hint = `No ports. An app gets one with a "port" block and "waypoint up".`
					if err := output.TableOrHint(portTable(reply.GetPorts()), hint)(w); err != nil {
						return err
					}
					fmt.Fprintf(w, "\n%s\n", describeRanges(reply.GetRanges()))
					return showWarnings(w, portProblems(reply.GetPorts()))
				})
			})
		},
	}
}

func portOpenCommand() *cli.Command {
	f := cli.NewFlags()
	approval := cli.ApprovalFlag(f)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Let apps publish ports",
		Args:     "PORT[-PORT][/udp]...",
		Help: `Apps can publish only the ports that an admin has opened. At first, none is open.

If a running app already wants one of the TCP ports, the servers listen on it immediately. For a range, the command
first lists those ports and asks. A UDP port needs another "waypoint up".`,
		Examples: `waypoint port open 2222
			waypoint port open 25 587 993
			waypoint port open 27015-27030/udp`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			ranges, err := parseRanges(args)
			if err != nil {
				return err
			}
			isSingle := func(r *portpb.Range) bool { return r.GetFirst() == r.GetLast() }
			wide := slices.DeleteFunc(slices.Clone(ranges), isSingle)
			return changeRanges(ctx, env, conn, approval, &portpb.ChangeRangesRequest{Ranges: ranges},
				"Publish these ports of running apps?", func(port *deploymentpb.PortStatus) bool {
					return port.GetState() == deploymentpb.PortState_PORT_STATE_CLOSED && isInRanges(port, wide)
				})
		},
	}
}

func portCloseCommand() *cli.Command {
	f := cli.NewFlags()
	approval := cli.ApprovalFlag(f)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Stop apps from publishing ports",
		Args:     "PORT[-PORT][/udp]...",
		Help: `The servers stop listening on the TCP ports immediately, and close their connections. The machine
service drops the packets for the UDP ports; on a machine without it, they stay published until the app's next
"waypoint up". If apps use some of the ports, the command first lists those and asks.`,
		Examples: `waypoint port close 2222
			waypoint port close 27015-27030/udp`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			ranges, err := parseRanges(args)
			if err != nil {
				return err
			}
			return changeRanges(ctx, env, conn, approval, &portpb.ChangeRangesRequest{Ranges: ranges, Close: true},
				"Close these ports of running apps?", func(port *deploymentpb.PortStatus) bool {
					return len(port.GetAddresses()) > 0 && isInRanges(port, ranges)
				})
		},
	}
}

func parseRanges(args []string) (ranges []*portpb.Range, err error) {
	if len(args) == 0 {
		return nil, cli.Usagef("name a port such as 2222, or a range such as 27015-27030/udp")
	}
	for _, arg := range args {
		r, err := portpb.ParseRange(arg)
		if err != nil {
			return nil, cli.Usagef("%v", err)
		}
		ranges = append(ranges, r)
	}
	return ranges, nil
}

func isInRanges(port *deploymentpb.PortStatus, ranges []*portpb.Range) bool {
	return portpb.Contains(ranges, port.GetSpec().GetProtocol(), port.GetSpec().GetPublished())
}

// changeRanges opens or closes ranges. It first asks the question if needsApproval is true for any port of an app.
func changeRanges(
	ctx context.Context, env *cli.Env, conn *cli.Connection, approval *cli.Approval,
	request *portpb.ChangeRangesRequest, question string, needsApproval func(*deploymentpb.PortStatus) bool,
) error {
	var before *portpb.ListResponse
	err := conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) (err error) {
		before, err = portpb.NewPortServiceClient(cc).List(ctx, &portpb.ListRequest{})
		return err
	})
	if err != nil {
		return fmt.Errorf("list ports: %w", err)
	}
	if affected := keepPorts(before.GetPorts(), needsApproval); len(affected) > 0 && !approval.Given {
		if err := portTable(affected).Write(env.Stderr); err != nil {
			return err
		}
		if err := approval.Confirm(env, question); err != nil {
			return err
		}
	}
	return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
		api := portpb.NewPortServiceClient(cc)
		reply, err := api.ChangeRanges(ctx, request)
		if err != nil {
			return fmt.Errorf("change the open ports: %w", err)
		}
		return conn.Show(env, reply, func(w io.Writer) error {
			fmt.Fprintln(w, describeRanges(reply.GetRanges()))
			after, _ := api.List(ctx, &portpb.ListRequest{}) // The change has succeeded, and the rest is only advice.
			waiting := keepPorts(after.GetPorts(), func(port *deploymentpb.PortStatus) bool {
				isPending := port.GetState() == deploymentpb.PortState_PORT_STATE_PENDING
				return isPending && isInRanges(port, request.GetRanges())
			})
			return showWarnings(w, portProblems(waiting))
		})
	})
}

func keepPorts(
	ports []*deploymentpb.PortStatus, keep func(*deploymentpb.PortStatus) bool,
) []*deploymentpb.PortStatus {
	return slices.DeleteFunc(slices.Clone(ports), func(port *deploymentpb.PortStatus) bool { return !keep(port) })
}

func describeRanges(ranges []*portpb.Range) string {
	if len(ranges) == 0 {
		return `No port is open for apps. An admin opens one with "waypoint port open PORT".`
	}
	labels := make([]string, len(ranges))
	for i, r := range ranges {
		labels[i] = r.Label()
	}
	return "Open for apps: " + output.Escape(strings.Join(labels, ", "))
}

func portTable(ports []*deploymentpb.PortStatus) *output.Table {
	table := output.NewTable("PORT", "APP", "WORKSPACE", "NAME", "TARGET", "STATE", "ALLOW", "ADDRESSES")
	for _, port := range ports {
		spec := port.GetSpec()
		table.Row(
			spec.Label(),
			output.AppPath(port.GetApp()),
			port.GetApp().GetWorkspace(),
			spec.GetName(),
			fmt.Sprint(spec.GetTarget()),
			strings.ToLower(strings.TrimPrefix(port.GetState().String(), "PORT_STATE_")),
			formatAllow(spec.GetAllow()),
			strings.Join(port.GetAddresses(), ", "),
		)
	}
	return table
}

func formatAllow(networks []string) string {
	const shown = 3
	switch {
	case len(networks) == 0:
		return "all"
	case len(networks) > shown:
		return fmt.Sprintf("%d networks", len(networks))
	}
	return strings.Join(networks, ", ")
}

// portProblems says which ports need attention. A port that is not open needs none, because Compose files publish many
// ports only for development.
func portProblems(ports []*deploymentpb.PortStatus) (problems []string) {
	for _, port := range ports {
		if port.GetProblem() != "" && port.GetState() != deploymentpb.PortState_PORT_STATE_CLOSED {
			app := inWorkspace(output.AppPath(port.GetApp()), port.GetApp().GetWorkspace())
			problems = append(problems, app+": "+port.GetProblem())
		}
	}
	return problems
}

func portsOf(apps []*deploymentpb.AppStatus) (ports []*deploymentpb.PortStatus) {
	for _, a := range apps {
		ports = append(ports, a.GetPorts()...)
	}
	return ports
}

// showPorts prints the ports of apps as a table below other output, if there are any.
func showPorts(w io.Writer, apps []*deploymentpb.AppStatus) error {
	ports := portsOf(apps)
	if len(ports) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return portTable(ports).Write(w)
}

// showPortAddresses prints where clients reach the ports of apps, one line for each port that is published.
func showPortAddresses(w io.Writer, apps []*deploymentpb.AppStatus) {
	for _, port := range portsOf(apps) {
		if len(port.GetAddresses()) == 0 {
			continue
		}
		fmt.Fprintln(w, output.Escape(fmt.Sprintf("%s: %s (%s, %s)", output.AppPath(port.GetApp()),
			strings.Join(port.GetAddresses(), ", "), port.GetSpec().GetName(), port.GetSpec().GetProtocol())))
	}
}

package operator

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"waypoint/api/authpb"
	"waypoint/command/cli"
)

// The values of "token create -format".
const (
	formatToken   = "token"
	formatCommand = "command"
	formatEnv     = "env"
)

// invitation is all that the holder of a new token needs to reach the cluster.
type invitation struct {
	addrs   string // the addresses of the servers, separated by commas
	ca      string // the fingerprint of the certificate authority
	local   bool   // all addresses are loopback addresses, which only this machine reaches
	created *authpb.CreateTokenResponse
}

// plainAddr matches addresses without characters that are special to a shell, except for the brackets of IPv6.
var plainAddr = regexp.MustCompile(`^[\w.:%\[\]-]+$`)

// newInvitation returns an invitation with the addresses of all servers. It leaves out loopback addresses, unless
// there are no others.
func newInvitation(ctx context.Context, cc cli.Conn, t cli.Target, created *authpb.CreateTokenResponse) invitation {
	t.Addrs = slices.Clone(t.Addrs)
	cli.AddServers(ctx, cc, &t)
	all := slices.DeleteFunc(t.Addrs, func(addr string) bool { return !plainAddr.MatchString(addr) })
	remote := slices.DeleteFunc(slices.Clone(all), func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr)
		ip, _ := netip.ParseAddr(host)
		return host == "localhost" || ip.IsLoopback()
	})
	if len(remote) > 0 {
		all = remote
	}
	return invitation{
		addrs:   strings.Join(all, ","),
		ca:      cli.CAFingerprint(t.CA),
		local:   len(remote) == 0,
		created: created,
	}
}

// command returns the command line that logs in or starts a runner, with token as the value of -token.
func (i invitation) command(token string) string {
	verb := "login"
	if i.created.GetToken().GetKind() == authpb.TokenKind_TOKEN_KIND_RUNNER {
		verb = "runner agent"
	}
	addrs := i.addrs
	if strings.Contains(addrs, "[") {
		addrs = "'" + addrs + "'"
	}
	return fmt.Sprintf("waypoint %s -addr=%s -ca=%s -token=%s", verb, addrs, i.ca, token)
}

// show prints the token in a format. Standard error never gets the token, because scripts that capture the token keep
// standard error in their logs.
func (i invitation) show(w io.Writer, env *cli.Env, format string) error {
	if i.local {
		fmt.Fprintln(env.Stderr,
			"Warning: the servers have only loopback addresses, which other machines cannot reach.")
	}
	token := i.created.GetText()
	switch {
	case format == formatCommand:
		return showNewToken(w, env, i.created, i.command(token))
	case format == formatEnv:
		variables := fmt.Sprintf("WAYPOINT_SERVER_ADDR=%s\nWAYPOINT_SERVER_CA=%s\nWAYPOINT_SERVER_TOKEN=%s",
			i.addrs, i.ca, token)
		return showNewToken(w, env, i.created, variables)
	case !env.Terminal.Is(env.Stdout):
		fmt.Fprintf(env.Stderr, "To use the token from a file:\n\n  %s\n\n", i.command("@FILE"))
		return showNewToken(w, env, i.created, token)
	}
	if err := showNewToken(w, env, i.created, token); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "\nTo use it, on any machine:\n\n  %s\n", i.command(token))
	return err
}

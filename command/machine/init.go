package machine

import (
	"cmp"
	"context"
	"net/mail"
	"net/netip"
	"slices"
	"strings"

	"github.com/posener/complete"
	"golang.org/x/net/idna"

	"waypoint/api/hostnamepb"
	"waypoint/api/machinepb"
	"waypoint/command/cli"
	"waypoint/command/operator"
	"waypoint/machine/admin/setup"
)

const initHelp = `The command connects to the machines with your ssh, as root or as a user with sudo. It checks all
machines, shows its plan, and asks before it changes anything. It then installs Docker and Waypoint, creates the
cluster with a private network for containers, and logs you in. Finally, it tests the machines as "waypoint machine
check -trial" does.

With -here, the command sets up the machine that it runs on, without ssh, and prints a login link for your browser.
Behind NAT, it asks for the public address. In scripts, pass that address with -public-addr.

If the command fails or is interrupted, run it again to continue. It also adopts machines that were set up by hand,
with their data and settings. In that case, list all of the cluster's machines.

With -restore, the command restores a lost cluster on empty machines. It then shows the age of each site's data and
the DNS records to change. It exits with code 3 if a site has no backup or was skipped.

With -network=mesh, the command moves an adopted swarm into the private network. All data is kept, but the apps stop
until you deploy them again. The command prints how to do that, and exits with code 3.`

// initFlags are the flags that describe a new cluster.
type initFlags struct {
	domain, acme, acmeEmail, network, patchWindow string
	servers                                       uint
}

func newInitFlags(f *cli.Flags) *initFlags {
	given := &initFlags{}
	f.String(&given.domain, "domain", "", complete.PredictAnything, "serve each app at APP.`DOMAIN`")
	f.String(&given.acmeEmail, "acme-email", "", complete.PredictAnything,
		"order HTTPS certificates, and give the ACME server this contact `address`")
	f.String(&given.acme, "acme", "", complete.PredictSet("letsencrypt", "off"),
		"ACME `server`: letsencrypt, the directory URL of another server, or off; default with -acme-email: "+
			"letsencrypt, which means that you accept its terms of service")
	f.String(&given.network, "network", "", complete.PredictSet("mesh", "none"),
		"`kind` of network for containers: mesh, or none if the machines have a private network; default: mesh")
	f.Uint(&given.servers, "servers", 0, "`number` of servers: 1, 3 or 5; default: 3, or 5 with five machines or more")
	f.String(&given.patchWindow, "patch-window", "", complete.PredictSet("off"),
		"install system updates every week at this `time`, or off; default with three machines or more: \"sun "+
			`03:00" (UTC)`)
	return given
}

// InitCommand returns the command "machine init".
func InitCommand() *cli.Command {
	f := cli.NewFlags()
	given := newInitFlags(f)
	var contextName string
	var asJSON, here bool
	f.Bool(&here, "here", "set up this machine, without ssh")
	f.String(&contextName, "context", "", cli.PredictContexts(),
		"`name` of the context to save; default: this cluster's existing context, or else an unused name")
	machines, apply := addFlags(f), newApplyFlags(f)
	lost := newRestoreFlags(f)
	backups := newBackupFlags(f)
	cli.JSONFlag(f, &asJSON)
	return &cli.Command{
		Synopsis: "Turn machines into a cluster",
		Args:     "[USER@]HOST...|-here",
		Help:     initHelp,
		Examples: `waypoint machine init root@a root@b ubuntu@c -domain=apps.example.com -acme-email=ops@example.com
			waypoint machine init -here -domain=apps.example.com
			waypoint machine init root@10.0.0.1 root@10.0.0.2 root@10.0.0.3 -network=none -plan
			waypoint machine init root@d root@e root@f -restore=waypoint.recovery
			waypoint machine init a b c -from=bin/linux-arm64 -auto-approve`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if err := cmp.Or(lost.check(), backups.parse(env, lost.file != "")); err != nil {
				return err
			}
			optionsFor := machines.options
			if here {
				optionsFor = machines.optionsHere
			}
			options, err := optionsFor(env, args)
			if err != nil {
				return err
			}
			if err := given.apply(&options.Wishes); err != nil {
				return err
			}
			logins, err := newSavedLogins(env, contextName)
			if err != nil {
				return err
			}
			options.Logins = logins
			if apply.asks(env) {
				options.AskPublicAddr = publicAddrQuestion(env)
			}
			if lost.file != "" {
				return lost.run(ctx, env, options, logins, apply, asJSON)
			}
			s, err := setup.Look(ctx, options)
			if err != nil {
				return err
			}
			defer s.Close(ctx)
			if err := cmp.Or(logins.check(s.Plan), backups.check(ctx, s)); err != nil {
				return err
			}
			result, err := apply.apply(ctx, env, s, asJSON)
			if result == nil {
				return err
			}
			if err := tryAfterSetup(ctx, env, s.Conn(), s.Plan); err != nil {
				return err
			}
			entrance := newEntrance(ctx, env, s, result)
			reportErr := reportSetup(env, result, logins.name, entrance.link, asJSON)
			backupErr := backups.apply(ctx, env, s, asJSON)
			if !asJSON {
				showNeglect(ctx, env.Stdout, s.Conn())
				entrance.show(env.Stdout)
			}
			return cmp.Or(backupErr, reportErr)
		},
	}
}

// apply checks the flags, because the cluster that would refuse their values does not exist yet.
func (f *initFlags) apply(wishes *setup.Wishes) error {
	networks := map[string]machinepb.Network{
		"":     machinepb.Network_NETWORK_UNSPECIFIED,
		"mesh": machinepb.Network_NETWORK_MESH,
		"none": machinepb.Network_NETWORK_NONE,
	}
	network, known := networks[f.network]
	if !known {
		return cli.Usagef("-network=%s: use mesh or none", f.network)
	}
	if !slices.Contains([]uint{0, 1, 3, 5}, f.servers) {
		return cli.Usagef("-servers=%d: use 1, 3 or 5", f.servers)
	}
	wishes.Network, wishes.Servers, wishes.URLs = network, int(f.servers), &hostnamepb.Settings{}
	if f.patchWindow != "" {
		window, err := parsePatchWindow(f.patchWindow)
		if err != nil {
			return err
		}
		wishes.PatchWindow = &window
	}
	if f.domain != "" {
		profile := idna.New(
			idna.MapForLookup(), idna.BidiRule(), idna.StrictDomainName(true), idna.VerifyDNSLength(true))
		domain, err := profile.ToASCII(strings.TrimSuffix(f.domain, "."))
		if _, notIP := netip.ParseAddr(domain); err != nil || notIP == nil {
			return cli.Usagef(`-domain=%s: use a domain like apps.example.com, without "http://" and port`, f.domain)
		}
		wishes.URLs.Domain, wishes.URLs.Off = &domain, new(false)
	}
	acme := f.acme
	if f.acmeEmail != "" {
		parsed, err := mail.ParseAddress(f.acmeEmail)
		if err != nil || parsed.Address != f.acmeEmail {
			return cli.Usagef("-acme-email=%s: use an address like ops@example.com", f.acmeEmail)
		}
		wishes.URLs.AcmeEmail, acme = &f.acmeEmail, cmp.Or(acme, "letsencrypt")
	}
	wishes.URLs.AcmeDirectory = operator.ACMEDirectory(acme)
	if directory := wishes.URLs.GetAcmeDirectory(); directory != "" && !strings.HasPrefix(directory, "https://") {
		return cli.Usagef("-acme=%s: use letsencrypt, off, or a URL that begins with https://", f.acme)
	}
	return nil
}

package operator

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/posener/complete"

	"waypoint/api/hostnamepb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/internal/textfile"
)

// CertificateAddCommand returns the command "operator certificate add".
func CertificateAddCommand() *cli.Command {
	f := cli.NewFlags()
	var cert, key string
	f.String(&cert, "cert", "", complete.PredictFiles("*"), "`file` with the certificate and its chain (PEM)")
	f.String(&key, "key", "", complete.PredictFiles("*"), "`file` with the private key (PEM)")
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Serve URLs over HTTPS with your certificate",
		Help: `The certificate is used for all hosts that it lists, by all servers, immediately. A wildcard
certificate for the domain of "waypoint operator url" covers all apps and deployments. To renew it, add the new one.

The file has your certificate first, then the intermediate ones. The key has no passphrase. A chain that some
clients would refuse is added with a warning.`,
		Examples: `waypoint operator certificate add -cert=fullchain.pem -key=privkey.pem`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			if cert == "" || key == "" {
				return cli.Usagef("-cert and -key are required")
			}
			req := &hostnamepb.AddCertificateRequest{}
			var err error
			if req.Chain, err = env.ReadInput(cert); err != nil {
				return err
			}
			if req.Key, err = env.ReadInput(key); err != nil {
				return err
			}
			// A file in a binary format is sent unchanged, so that the server can name the format in its error.
			req.Chain = textfile.NormalizeIfText(req.Chain)
			req.Key = textfile.NormalizeIfText(req.Key)
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				reply, err := hostnamepb.NewHostnameServiceClient(cc).AddCertificate(ctx, req)
				if err != nil {
					return fmt.Errorf("add certificate: %w", err)
				}
				for _, warning := range reply.GetWarnings() {
					fmt.Fprintf(env.Stderr, "Warning: %s\n", output.Escape(warning))
				}
				added := reply.GetCertificate()
				names := strings.Join(added.GetNames(), ", ")
				expires := added.GetNotAfter().AsTime().Format(time.DateOnly)
				message := output.Linef("Added the certificate for %s, valid until %s.", names, expires)
				return conn.Show(env, reply, message)
			})
		},
	}
}

// CertificateDeleteCommand returns the command "operator certificate delete".
func CertificateDeleteCommand() *cli.Command {
	f := cli.NewFlags()
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Delete a certificate",
		Args:     "NAME",
		Examples: `waypoint operator certificate delete shop.example.com`,
		Flags:    f,
		Run: cli.WithOneArg("NAME", func(ctx context.Context, env *cli.Env, name string) error {
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				request := &hostnamepb.DeleteCertificateRequest{Name: name}
				reply, err := hostnamepb.NewHostnameServiceClient(cc).DeleteCertificate(ctx, request)
				if err != nil {
					return fmt.Errorf("delete certificate %s: %w", name, err)
				}
				return conn.Show(env, reply, output.Linef("Deleted the certificate for %s.", name))
			})
		}),
	}
}

// CertificateListCommand returns the command "operator certificate list".
func CertificateListCommand() *cli.Command {
	f := cli.NewFlags()
	conn := cli.ReadFlags(f)
	return &cli.Command{
		Synopsis: "List the certificates of URLs",
		Examples: `waypoint operator certificate list`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				request := &hostnamepb.ListCertificatesRequest{}
				reply, err := hostnamepb.NewHostnameServiceClient(cc).ListCertificates(ctx, request)
				if err != nil {
					return fmt.Errorf("list certificates: %w", err)
				}
				table := output.NewTable("NAME", "ALSO FOR", "FROM", "EXPIRES", "ERROR")
				for _, c := range reply.GetCertificates() {
					expires := ""
					if c.GetNotAfter() != nil {
						expires = c.GetNotAfter().AsTime().Format(time.DateOnly)
					}
					otherNames := strings.Join(c.GetNames()[1:], " ")
					table.Row(c.GetName(), otherNames, certificateOrigin(c), expires, c.GetError())
				}
				const hint = `No certificates. Add one with "waypoint operator certificate add", ` +
					`or order them with "waypoint operator url -acme".`
				return conn.Show(env, reply, output.TableOrHint(table, hint))
			})
		},
	}
}

// certificateOrigin says where a certificate is from. For an ordered certificate it adds the host of the ACME server,
// if the host is known.
func certificateOrigin(c *hostnamepb.Certificate) string {
	if !c.GetOrdered() {
		return "a user"
	}
	directory, err := url.Parse(c.GetAcmeDirectory())
	if err != nil || directory.Host == "" {
		return "ACME"
	}
	return "ACME (" + directory.Host + ")"
}

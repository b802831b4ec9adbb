package machine

import (
	"fmt"

	"github.com/posener/complete"

	"waypoint/command/cli"
	"waypoint/machine/admin/ssh"
)

// SSHOptions holds the flags of a command that reaches machines with ssh.
type SSHOptions struct{ configFile string }

// SSHFlags adds -ssh-config.
func SSHFlags(f *cli.Flags) *SSHOptions {
	o := &SSHOptions{}
	f.String(&o.configFile, "ssh-config", "", complete.PredictFiles("*"),
		"the `file` that ssh reads instead of ~/.ssh/config")
	return o
}

// Config returns how to run ssh. It may ask questions only if the command has a terminal.
func (o *SSHOptions) Config(env *cli.Env) ssh.Config {
	cfg := ssh.Config{Environ: env.Environ, Interactive: env.Terminal.Is(env.Stdin)}
	if o.configFile != "" {
		cfg.ConfigFile = env.Path(o.configFile)
	}
	if cfg.Interactive {
		cfg.SudoPassword = func(destination string) (string, error) {
			fmt.Fprintf(env.Stderr, "Password for sudo on %s: ", destination)
			defer fmt.Fprintln(env.Stderr)
			return env.Terminal.ReadSecret(env.Stdin)
		}
	}
	return cfg
}

package machine

import (
	"fmt"
	"slices"

	"waypoint/command/cli"
	"waypoint/command/contexts"
	"waypoint/errs"
	"waypoint/machine/admin/procedure"
	"waypoint/machine/admin/setup"
)

// savedLogins gives package setup the user's contexts.
type savedLogins struct {
	store *contexts.Store
	// name is the context that Save writes. If the user has named none, the first Save chooses it.
	name string
	// isTrial keeps the selected context, which is probably that of the living cluster.
	isTrial bool
	// replacesAddrs drops the addresses that the context has, because they are those of lost machines.
	replacesAddrs bool
}

func newSavedLogins(env *cli.Env, name string) (*savedLogins, error) {
	if name != "" {
		if err := contexts.CheckName(name); err != nil {
			return nil, cli.Usagef("%v", err)
		}
	}
	store, err := contexts.New(env.Getenv)
	return &savedLogins{store: store, name: name}, err
}

// all returns the names of the contexts, beginning with the selected one, and those contexts that can be read.
func (l *savedLogins) all() ([]string, map[string]*contexts.Context) {
	names, _ := l.store.Names() // Put reports a directory that cannot be used.
	selected, _ := l.store.Default()
	if i := slices.Index(names, selected); i > 0 {
		names[0], names[i] = names[i], names[0]
	}
	saved := map[string]*contexts.Context{}
	for _, name := range names {
		context, err := l.store.Get(name)
		if err == nil {
			saved[name] = context
		}
	}
	return names, saved
}

// Tokens implements setup.Logins.
func (l *savedLogins) Tokens(cas []string) (tokens []string) {
	names, saved := l.all()
	for _, name := range names {
		if c := saved[name]; c != nil && c.Token != "" && slices.Contains(cas, cli.CAFingerprint(c.CA)) {
			tokens = append(tokens, c.Token)
		}
	}
	return tokens
}

// check refuses to replace the context of another cluster.
func (l *savedLogins) check(plan *setup.Plan) error {
	names, saved := l.all()
	existing := saved[l.name]
	if !slices.Contains(names, l.name) || existing != nil && slices.Contains(plan.CAs, cli.CAFingerprint(existing.CA)) {
		return nil
	}
	return errs.New(errs.AlreadyExists,
		`context %q is that of another cluster: pass another name, or run "waypoint context delete %[1]s"`, l.name)
}

// Save implements setup.Logins. A context that has the token already keeps its name and its addresses.
func (l *savedLogins) Save(login setup.Login) error {
	names, saved := l.all()
	for _, name := range names {
		if l.name == "" && saved[name] != nil && saved[name].Token == login.Token {
			l.name = name
		}
	}
	first, numbered := "default", "cluster-%d"
	if l.isTrial {
		first, numbered = "trial", "trial-%d"
	}
	for n := 1; l.name == ""; n++ {
		name := first
		if n > 1 {
			name = fmt.Sprintf(numbered, n)
		}
		if !slices.Contains(names, name) {
			l.name = name
		}
	}
	context := &contexts.Context{Addrs: login.Addrs, CA: login.CA, Token: login.Token}
	if old := saved[l.name]; old != nil && !l.replacesAddrs {
		context.Addrs = procedure.AddAddrs(login.Addrs...)(old.Addrs)
	}
	if err := l.store.Put(l.name, context); err != nil {
		return err
	}
	if l.isTrial && len(names) > 0 {
		return nil
	}
	return l.store.Use(l.name)
}

// saveAddrs changes the addresses in the contexts of the cluster with this certificate authority.
func saveAddrs(env *cli.Env, ca string, change func([]string) []string) error {
	store, err := contexts.New(env.Getenv)
	if err != nil {
		return nil // A user without a home directory has no contexts.
	}
	_, saved := (&savedLogins{store: store}).all()
	for name, context := range saved {
		if cli.CAFingerprint(context.CA) != cli.CAFingerprint(ca) {
			continue
		}
		context.Addrs = change(context.Addrs)
		if err := store.Put(name, context); err != nil {
			return err
		}
	}
	return nil
}

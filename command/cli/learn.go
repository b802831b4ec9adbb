package cli

import (
	"slices"

	"waypoint/command/contexts"
)

// maxLearned is how many addresses a context keeps beside those that the user has given.
const maxLearned = 8

// learnServers saves in a context the servers that the cluster has named, so that the context outlives the machines of
// its login. It ignores errors, because the command has done its work.
func learnServers(env *Env, name string, cc Conn) {
	if wrapper, isWrapped := cc.(*slowCallConn); isWrapped {
		cc = wrapper.Conn
	}
	lister, isLister := cc.(interface{ Servers() []string })
	store, err := contexts.New(env.Getenv)
	if name == "" || !isLister || err != nil {
		return
	}
	saved, err := store.Get(name)
	if err != nil {
		return
	}
	isGiven := func(addr string) bool { return slices.Contains(saved.Addrs, addr) }
	up := slices.DeleteFunc(lister.Servers(), isGiven)
	// A server that is not named may only be down, so it stays until newer ones take its place.
	former := slices.DeleteFunc(slices.Clone(saved.Learned), func(addr string) bool { return slices.Contains(up, addr) })
	learned := slices.Concat(up, former)
	learned = learned[:min(len(learned), maxLearned)]
	if !slices.Equal(learned, saved.Learned) {
		saved.Learned = learned
		_ = store.Update(name, saved)
	}
}

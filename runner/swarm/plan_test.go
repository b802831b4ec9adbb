package swarm

import (
	"crypto/sha256"
	"strings"
	"testing"

	"waypoint/api/runnerpb"
)

// nodes makes a node of each word: "m" is a manager, "w" a worker; with a "-" it does not respond, with
// "--" it has been down for long. The name of each has its number.
func nodes(words string) (list []Node, down map[string]bool) {
	down = map[string]bool{}
	for i, word := range strings.Fields(words) {
		id := word[:1] + string(rune('1'+i))
		list = append(list, Node{ID: id, Host: id, Manager: word[0] == 'm', Ready: len(word) == 1})
		down[id] = len(word) == 3
	}
	return list, down
}

func TestCertificatesAreLengthenedOnlyWhileAllNodesAreUp(t *testing.T) {
	hash := sha256.Sum256(nil)
	for words, want := range map[string]action{"m m m": lengthen, "m m m-": nothing} {
		list, _ := nodes(words)
		v := view{engine: &State{Manager: true, Nodes: list, ShortCertificates: true}, swarm: &runnerpb.Swarm{JoinTokenHash: hash[:]}}
		if got, err := v.next(); err != nil || got.action != want {
			t.Errorf("%s: got %v and %v", words, got, err)
		}
	}
}

func TestBalance(t *testing.T) {
	for _, c := range []struct {
		name    string
		nodes   string
		servers int
		want    action
		node    string
	}{
		{"one machine", "m", 3, nothing, ""},
		{"a second manager does not help", "m w", 3, nothing, ""},
		{"three machines", "m w w", 3, promote, "w2"},
		{"the third manager follows the second", "m m w", 3, promote, "w3"},
		{"enough", "m m m w", 3, nothing, ""},
		{"one server", "m w w", 1, nothing, ""},
		{"four servers", "m m m w", 4, nothing, ""},
		{"more servers than before", "m m m w w", 5, promote, "w4"},
		{"fewer servers than before", "m m m m m", 3, nothing, ""},
		{"workers that are down are no help", "m w- w", 3, nothing, ""},
		{"a manager reboots", "m m m- w", 3, nothing, ""},
		{"a manager is lost", "m m m-- w", 3, promote, "w4"},
		{"its place was taken", "m m m-- m", 3, demote, "m3"},
		{"nobody can take its place", "m m m--", 3, nothing, ""},
		{"it is back", "m m m", 3, nothing, ""},
		{"it is back as a worker", "m m m w", 3, nothing, ""},
		{"two of five are lost", "m m m m-- m--", 5, demote, "m4"},
		{"the second of them", "m m m m--", 5, demote, "m4"},
		{"one of five is lost", "m m m m m--", 5, nothing, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			list, down := nodes(c.nodes)
			if got := balance(list, c.servers, down); got.action != c.want || got.node.ID != c.node {
				t.Errorf("action %d of %q, want %d of %q", got.action, got.node.ID, c.want, c.node)
			}
		})
	}
}

func TestANodeIsLostOnceItsMachineHasJoinedAgain(t *testing.T) {
	former, rebooting, successor := Node{Host: "c", Manager: true}, Node{Host: "b", Manager: true}, Node{Host: "c", Ready: true}
	all := []Node{former, rebooting, successor}
	for node, want := range map[Node]bool{former: true, rebooting: false, successor: false} {
		if got := hasSuccessor(node, all); got != want {
			t.Errorf("%+v: got %t", node, got)
		}
	}
}

func TestNextStep(t *testing.T) {
	hash := sha256.Sum256([]byte("token"))
	known := &runnerpb.Swarm{Id: "S", Managers: []string{"a:2377", "b:2377"}, JoinTokenHash: hash[:]}
	manager := func(id, token string, managers ...string) *State {
		return &State{Manager: true, ID: id, JoinToken: token, Managers: managers}
	}
	for _, c := range []struct {
		name    string
		engine  *State
		swarm   *runnerpb.Swarm
		want    action
		problem string
	}{
		{"the first machine", &State{Inactive: true}, nil, initialize, ""},
		{"an engine that can be in none", &State{Inactive: true, Unfit: "it is rootless"}, known, nothing, "because it is rootless"},
		{"another machine", &State{Inactive: true}, known, join, ""},
		{"a swarm that exists", manager("S", "token", "a:2377"), nil, record, ""},
		{"all is well", manager("S", "token", "a:2377", "b:2377"), known, nothing, ""},
		{"other managers", manager("S", "token", "a:2377"), known, record, ""},
		{"another join token", manager("S", "rotated", "a:2377", "b:2377"), known, record, ""},
		{"another swarm", manager("T", "token", "a:2377", "b:2377"), known, nothing, "docker swarm leave --force"},
		{"a worker", &State{Managers: []string{"b:2377", "c:2377"}}, known, nothing, ""},
		{"a worker of another swarm", &State{Managers: []string{"c:2377"}}, known, nothing, "docker swarm leave --force"},
		{"a worker of an unknown swarm", &State{Managers: []string{"c:2377"}}, nil, nothing, "on one of its managers"},
		{"an engine that starts", &State{Starting: true}, known, nothing, ""},
		{"no leader", &State{Manager: true, Problem: "no leader"}, known, nothing, "no leader"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := view{engine: c.engine, swarm: c.swarm, servers: 3}.next()
			if got.action != c.want {
				t.Errorf("action %d, want %d", got.action, c.want)
			}
			if (err != nil) != (c.problem != "") || err != nil && !strings.Contains(err.Error(), c.problem) {
				t.Errorf("error %v, want %q", err, c.problem)
			}
		})
	}
}

package state

import (
	"slices"

	"waypoint/api/clusterpb"
)

func nodeTable() *table[*clusterpb.Node] {
	return &table[*clusterpb.Node]{
		name: "nodes",
		id:   func(k key, n *clusterpb.Node) key { return k.str(n.GetId()) },
		indexes: []index[*clusterpb.Node]{
			{name: "name", key: func(k key, n *clusterpb.Node) key { return k.str(n.GetName()) }},
		},
	}
}

// Node returns the membership record of a server node.
func (tx *Tx) Node(id string) *clusterpb.Node {
	return tx.tables.nodes.get(tx, key{}.str(id))
}

// NodeByName returns the node that has the name.
func (tx *Tx) NodeByName(name string) *clusterpb.Node {
	for n := range tx.tables.nodes.ascend(tx, "name", key{}.str(name)) {
		return n
	}
	return nil
}

// Zone returns the cluster's domain if servers answer DNS queries for it, and otherwise "".
// Whether the domain is delegated to them is not known here.
func (tx *Tx) Zone() string {
	settings := tx.URLSettings()
	answers := func(n *clusterpb.Node) bool { return n.GetDnsAddr() != "" }
	if settings.GetOff() || settings.GetDomain() == localDomain || !slices.ContainsFunc(tx.Nodes(), answers) {
		return ""
	}
	return settings.GetDomain()
}

// SteersVisitors reports whether the cluster keeps visitors away from servers that are down or drained, with its
// own zone or through a DNS provider.
func (tx *Tx) SteersVisitors() bool { return tx.Zone() != "" || clusterpb.HasDNSProvider(tx.Nodes()) }

// WildcardDomain returns the cluster's domain if the cluster can answer ACME's challenges for its wildcard, in its
// own zone or at a DNS provider. Otherwise it returns "".
func (tx *Tx) WildcardDomain() string {
	settings := tx.URLSettings()
	if !settings.GetOff() && clusterpb.KeptAtProvider(tx.Nodes(), "*."+settings.GetDomain()) {
		return settings.GetDomain()
	}
	return tx.Zone()
}

// Nodes lists all server nodes, sorted by name.
func (tx *Tx) Nodes() []*clusterpb.Node {
	return slices.Collect(tx.tables.nodes.ascend(tx, "name", nil))
}

// Package zone is the authoritative name server of the cluster's domain. The names of apps lead
// to the servers whose URL service answers. All answers follow from the replicated state.
//
// It must not know Raft, nor how the state learns who answers, and it never sends a query.
//
// # Records and their TTLs
//
//   - An app ("web"), a deployment ("web--v3"), the domain itself: A and AAAA of the servers that are up, in random
//     order; 10 s.
//   - The domain itself: SOA, CAA, and an NS record for each server that has "dns_addr"; 5 minutes.
//   - The name server of a node ("n1.ns"): A and AAAA of that server; 5 minutes.
//   - "_acme-challenge": TXT, while a certificate is being ordered; 1 s.
//   - Any other name: none (NXDOMAIN); 5 s.
//
// # Servers that are off
//
// The servers check each other's ports for URLs. If a server's port does not respond, the other servers leave that
// server's address out of their DNS answers. They list the address again as soon as the port responds. If no server
// seems to be up, they list all servers. A server that has lost the quorum answers with the addresses that it knew
// last, and with its own address.
package zone

// Package handoff passes a TCP connection to another process of the same machine, through a Unix socket. The
// connection stays in the network namespace in which it was made. Only Linux has this.
//
// The receiver does not trust the sender, who may keep the connection and change its settings. The package must not
// know what is sent over the connection.
package handoff

// Network is the kind of Unix socket that the two processes use. It keeps a message together with its connection.
const Network = "unixpacket"

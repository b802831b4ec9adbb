// Package loopback gives servers in tests addresses that they get again after a restart. It must
// not know what listens there.
package loopback

import (
	"fmt"
	"math/rand/v2"
	"runtime"
)

// AnyPort returns port 0 of a random loopback address. On 127.0.0.1, another test may be given
// a server's port while that server is down. Only Linux has the other addresses.
func AnyPort() string {
	if runtime.GOOS != "linux" {
		return "127.0.0.1:0"
	}
	return fmt.Sprintf("127.%d.%d.%d:0", 128+rand.N(127), rand.N(256), 1+rand.N(254))
}

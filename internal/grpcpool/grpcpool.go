// Package grpcpool gives gRPC buffers that fit its messages. gRPC's own pool has no size between 32 KiB and 1 MiB, and
// clears a whole buffer for each use. A batch of 64 KiB of log lines would thus cost as much memory and time as 1 MiB.
// The package must not know what the messages are.
package grpcpool

import (
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
)

// A medium buffer is larger than largestSmall, and at most as large as largestMedium. The sizes are in bytes.
const (
	largestSmall  = 32 << 10
	largestMedium = 512 << 10
)

// Install adds the medium sizes to the pool that gRPC uses in this process. It must be called before any use of gRPC,
// and before other goroutines start.
func Install() {
	experimental.SetDefaultBufferPool(pool{
		medium: mem.NewTieredBufferPool(64<<10, 128<<10, 256<<10, largestMedium),
		other:  mem.DefaultBufferPool(),
	})
}

// pool leaves all but the medium sizes to gRPC's own pool, which does not keep very large buffers.
type pool struct{ medium, other mem.BufferPool }

// Get implements mem.BufferPool.
func (p pool) Get(length int) *[]byte { return p.poolFor(length).Get(length) }

// Put implements mem.BufferPool.
func (p pool) Put(buffer *[]byte) { p.poolFor(cap(*buffer)).Put(buffer) }

func (p pool) poolFor(size int) mem.BufferPool {
	if largestSmall < size && size <= largestMedium {
		return p.medium
	}
	return p.other
}

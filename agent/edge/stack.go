package edge

// growStack gives the goroutine at once the stack that a request needs. With HTTP/2, each request begins in a new
// goroutine, whose stack the runtime would otherwise copy several times, when it is deep. The argument and the result
// only keep the compiler from removing the array.
//
//go:noinline
func growStack(index int) byte {
	var room [5 << 10]byte
	return room[index]
}

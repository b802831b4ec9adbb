package copies

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"waypoint/internal/task"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// rounds returns the directories of the rounds that the machine has.
func (m *machine) rounds() []string {
	found, err := filepath.Glob(filepath.Join(m.config.Store.Dir, "volumes", volumeID, "snapshots", "[0-9]*"))
	must.NoError(m.cluster.t, err)
	return found
}

// has reports whether a file in one of the machine's rounds begins with a text.
func (m *machine) has(name, text string) bool {
	return slices.ContainsFunc(m.rounds(), func(round string) bool {
		data, _ := os.ReadFile(filepath.Join(round, name))
		return bytes.HasPrefix(data, []byte(text))
	})
}

// mapFile makes a file on the writer a, and maps it into memory.
func (c *cluster) mapFile(name string, size int) []byte {
	file, err := os.Create(c.machine("a").path(name))
	must.NoError(c.t, err)
	defer file.Close()
	must.NoError(c.t, file.Truncate(int64(size)))
	memory, err := unix.Mmap(int(file.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must.NoError(c.t, err)
	c.t.Cleanup(func() { must.NoError(c.t, unix.Munmap(memory)) })
	return memory
}

// writeWhenIdle lets the writer come to rest, and changes a mapped file without a system call. It returns how long the
// change takes to reach a copy.
func (c *cluster) writeWhenIdle(name string, memory []byte, text string) time.Duration {
	must.NoError(c.t, task.Sleep(c.t.Context(), 3500*time.Millisecond))
	began := time.Now()
	copy(memory, text)
	wait.For(c.t, 30*time.Second, "the write to reach a copy", func() bool {
		return c.machine("b").has(name, text) || c.machine("c").has(name, text)
	})
	return time.Since(began)
}

func TestAnIdleWriterCopiesAWriteThroughMmap(t *testing.T) {
	t.Parallel()
	c := start(t)
	memory := c.mapFile("mapped", 4096)
	t.Log("the write was copied after", c.writeWhenIdle("mapped", memory, "text"))
}

package wait

import (
	"fmt"
	"os"
	"runtime"
	"time"
)

// maxSlowdown bounds how much longer a test waits on busy cores, so that a test that hangs still ends.
const maxSlowdown = 4

// Scaled returns a timeout for the present load of this machine. It is unchanged while there is a core for each running
// thread, and on systems other than Linux. Do not scale a limit that the product promises.
func Scaled(timeout time.Duration) time.Duration {
	loadavg, _ := os.ReadFile("/proc/loadavg") // Without it, the machine counts as idle.
	return time.Duration(float64(timeout) * slowdown(string(loadavg), runtime.NumCPU()))
}

// Expired reports whether a scaled timeout has passed since a time.
func Expired(start time.Time, timeout time.Duration) bool {
	waited := time.Since(start)
	return waited >= timeout && waited >= Scaled(timeout)
}

// slowdown returns how many threads share a core, from 1 to maxSlowdown. The average of the last minute lags behind a
// sudden load, so the threads that can run right now count too. See proc_loadavg(5).
func slowdown(loadavg string, cores int) float64 {
	var lastMinute, longerAgo float64
	var runnable int
	if _, err := fmt.Sscanf(loadavg, "%f %f %f %d/", &lastMinute, &longerAgo, &longerAgo, &runnable); err != nil {
		return 1
	}
	perCore := max(lastMinute, float64(runnable)) / float64(cores)
	return min(max(perCore, 1), maxSlowdown)
}

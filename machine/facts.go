package machine

import (
	"cmp"
	"os"
	"runtime"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/machinepb"
	"waypoint/internal/diskspace"
	"waypoint/internal/hostnet"
	"waypoint/machine/cgroup"
	"waypoint/machine/packages"
	"waypoint/version"
)

// The limits that the API puts on the texts of a report, in bytes.
const (
	maxProblem = 2048
	maxSystem  = 256
)

// readFacts returns what Linux says about the machine, and leaves out what it cannot read. DockerDir is where Docker
// has its data, or empty.
func readFacts(dockerDir string) *machinepb.Facts {
	facts := memoryFacts(readText("/proc/meminfo"))
	facts.BootId = BootID()
	facts.Build = version.Build()
	facts.System = systemName(cmp.Or(readText("/etc/os-release"), readText("/usr/lib/os-release")))
	facts.Arch = runtime.GOARCH
	facts.Cpus = uint32(runtime.NumCPU())
	facts.Addrs = readAddrs()
	facts.Routes = reportedNetworks(hostnet.Routes())
	facts.SshPorts = readSSHPorts()

	if booted := cgroup.Number(readText("/proc/stat"), "btime "); booted > 0 {
		facts.BootedAt = timestamppb.New(time.Unix(int64(booted), 0))
	}
	if disks := diskspace.Of(cmp.Or(dockerDir, "/var/lib/docker"), "/var/lib"); len(disks) > 0 {
		facts.DiskBytes = disks[0].Size
		facts.DiskFreeBytes = disks[0].Free
	}
	facts.RebootRequired = packages.RebootRequired(os.DirFS("/"), facts.GetBootedAt().AsTime())
	return facts
}

// memoryFacts returns the facts that the text of /proc/meminfo has.
func memoryFacts(info string) *machinepb.Facts {
	const kibibyte = 1024
	return &machinepb.Facts{
		MemoryBytes:          cgroup.Number(info, "MemTotal:") * kibibyte,
		MemoryAvailableBytes: cgroup.Number(info, "MemAvailable:") * kibibyte,
	}
}

// BootID returns the kernel's ID of the running boot, or "".
func BootID() string { return strings.TrimSpace(readText("/proc/sys/kernel/random/boot_id")) }

// readText returns the content of a file, or nothing if it cannot be read.
func readText(path string) string {
	data, _ := os.ReadFile(path)
	return string(data)
}

// value returns the rest of the first line that begins with a key.
func value(text, key string) string {
	for line := range strings.Lines(text) {
		if rest, found := strings.CutPrefix(line, key); found {
			return strings.TrimSpace(rest)
		}
	}
	return ""
}

// systemName returns the name of the distribution in the text of os-release(5).
func systemName(release string) string {
	return fit(strings.Trim(value(release, "PRETTY_NAME="), `"'`), maxSystem)
}

// fit returns the start of a text that is valid UTF-8 and has at most so many bytes.
func fit(text string, limit int) string {
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}

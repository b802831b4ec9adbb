package usage

import (
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/entrypointpb"
	"waypoint/test/must"
)

// files stand in for those of the kernel. The tests of package entrypoint and of test/e2e read real ones.
type files map[string]string

func (f files) write(t *testing.T, root string) {
	t.Helper()
	for name, text := range f {
		must.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o700))
		must.NoError(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o600))
	}
}

func (f files) with(more files) files {
	all := maps.Clone(f)
	maps.Copy(all, more)
	return all
}

// stat is the line of a process with so many ticks in each of the four fields for them.
func stat(pid, parent, ticks, pages int) string {
	return fmt.Sprintf("%d (a) S 1 (b) S %d 1 1 0 -1 4194560 9 0 0 0 %[3]d %[3]d %[3]d %[3]d 20 0 1 0 5 8192 %d 18446744073709551615 0\n", pid, parent, ticks, pages)
}

// started is an entrypoint whose app has 10 pages, and uses a tenth of a core.
func started(pid, parent, seconds int) files {
	return files{"proc/self/stat": stat(pid, parent, 0, 999), "proc/50/stat": stat(50, pid, seconds*10/4, 10)}
}

// v1 and v2 are cgroups that use half a core out of 1.5, and 600 out of 4,096 bytes.
func v1(own, mountRoot, below string, seconds int) files {
	cpu, memory := "sys/fs/cgroup/cpu,cpuacct"+below, "sys/fs/cgroup/memory"+below
	return files{
		"proc/self/cgroup": fmt.Sprintf("5:cpuset:/other\n4:memory:%[1]s\n2:cpu,cpuacct:%[1]s\n1:name=systemd:/other\n0::%[1]s\n", own),
		"proc/self/mountinfo": fmt.Sprintf(`36 27 0:32 / /sys/fs/cgroup rw - tmpfs tmpfs rw,mode=755
37 36 0:33 %[1]s /sys/fs/cgroup/cpu,cpuacct ro,nosuid master:11 - cgroup cgroup rw,cpu,cpuacct
38 36 0:34 %[1]s /sys/fs/cgroup/cpuset ro - cgroup cgroup rw,cpuset
39 36 0:35 %[1]s /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory
`, mountRoot),
		cpu + "/cpuacct.usage": fmt.Sprintln(int64(seconds) * 5e8), cpu + "/cpu.cfs_quota_us": "150000\n", cpu + "/cpu.cfs_period_us": "100000\n",
		memory + "/memory.usage_in_bytes": "1000\n", memory + "/memory.limit_in_bytes": "4096\n",
		memory + "/memory.stat": "cache 700\ninactive_file 1\ntotal_inactive_file 400\ntotal_active_file 300\n",
	}
}

func v2(own, mountRoot, below string, seconds int) files {
	dir := "sys/fs/cgroup" + below
	return files{
		"proc/self/cgroup":    "0::" + own + "\n",
		"proc/self/mountinfo": "36 27 0:32 " + mountRoot + " /sys/fs/cgroup ro,nosuid - cgroup2 cgroup rw,nsdelegate\n",
		dir + "/cgroup.procs": "1\n50\n", dir + "/cpu.stat": fmt.Sprintf("usage_usec %d\nuser_usec 1\n", seconds*5e5), dir + "/cpu.max": "75000 50000\n",
		dir + "/memory.current": "1000\n", dir + "/memory.max": "4096\n", dir + "/memory.stat": "file 700\ninactive_anon 5\ninactive_file 400\nactive_file 300\n",
	}
}

func TestFiguresAreOfTheCgroupOnlyIfItIsTheInstancesOwn(t *testing.T) {
	limited := &entrypointpb.Usage{Cgroup: true, CpuMillicores: 500, CpuLimitMillicores: 1500, MemoryBytes: 600, MemoryLimitBytes: 4096}
	unlimited := &entrypointpb.Usage{Cgroup: true, CpuMillicores: 500, MemoryBytes: 600}
	app := &entrypointpb.Usage{CpuMillicores: 100, MemoryBytes: 10 * uint64(os.Getpagesize())}
	const scope, dir = `/system.slice/a\x2db.scope`, "sys/fs/cgroup/"
	for name, tt := range map[string]struct {
		version               func(own, mountRoot, below string, seconds int) files
		own, mountRoot, below string
		pid, parent           int
		more                  files
		want                  *entrypointpb.Usage
	}{
		"v1":                  {v1, scope, `/system.slice/a\134x2db.scope`, "", 1, 0, nil, limited},
		"v1 in a namespace":   {v1, "/", "/", "", 1, 0, nil, limited},
		"v1 of the machine":   {v1, "/", "/", "", 1, 0, files{dir + "memory/release_agent": ""}, app},
		"v1 of a session":     {v1, "/user.slice", "/", "/user.slice", 1, 0, nil, app},
		"v1 without limits":   {v1, "/", "/", "", 1, 0, files{dir + "memory/memory.limit_in_bytes": "9223372036854771712\n", dir + "cpu,cpuacct/cpu.cfs_quota_us": "-1\n"}, unlimited},
		"v2":                  {v2, scope, "/", scope, 1, 0, nil, limited},
		"v2 in a namespace":   {v2, "/", "/", "", 1, 0, nil, limited},
		"v2 without limits":   {v2, "/", "/", "", 1, 0, files{dir + "memory.max": "max\n", dir + "cpu.max": "max 100000\n"}, unlimited},
		"v2 without memory":   {v2, "/", "/", "", 1, 0, files{dir + "memory.current": ""}, app},
		"v2 with strangers":   {v2, "/", "/", "", 1, 0, files{dir + "cgroup.procs": "0\n1\n50\n"}, app},
		"mounted from above":  {v2, "/", "/../..", "", 1, 0, nil, app},
		"moved outside":       {v2, "/../other", "/", "/../other", 1, 0, nil, app},
		"a longer name":       {v2, "/docker/ab", "/docker/a", "/b", 1, 0, nil, app},
		"below docker-init":   {v2, "/", "/", "", 7, 1, files{"proc/1/comm": "docker-init\n"}, limited},
		"below a runner":      {v2, "/", "/", "", 7, 1, files{"proc/1/comm": "waypoint\n"}, app},
		"a service's process": {v2, scope, "/", scope, 7, 6, nil, app},
		"without /proc":       {v2, "/", "/", "", 1, 0, files{"proc/self/stat": ""}, nil},
	} {
		m := &meter{root: t.TempDir()}
		for i, want := range []*entrypointpb.Usage{nil, tt.want} {
			seconds := 20 * (i + 1)
			started(tt.pid, tt.parent, seconds).with(tt.version(tt.own, tt.mountRoot, tt.below, seconds)).with(tt.more).write(t, m.root)
			if got := m.sample(time.Unix(int64(seconds), 0)); !proto.Equal(got, want) {
				t.Errorf("%s: sample %d is %v, want %v", name, i, got, want)
			}
		}
	}
}

func TestProcessesAreThoseBelowTheEntrypoint(t *testing.T) {
	m, now := &meter{root: t.TempDir()}, time.Unix(0, 0)
	check := func(what string, change files, millicores uint32, pages int) {
		t.Helper()
		change.write(t, m.root)
		now = now.Add(10 * time.Second)
		if got := m.sample(now); got.GetCpuMillicores() != millicores || got.GetMemoryBytes() != uint64(pages*os.Getpagesize()) {
			t.Errorf("%s: got %v, want %d millicores and %d pages", what, got, millicores, pages)
		}
	}
	check("the first", files{"proc/self/stat": stat(7, 6, 0, 999), "proc/8/stat": stat(8, 7, 0, 1), "proc/9/stat": stat(9, 6, 0, 500)}, 0, 0)
	check("a grandchild", files{"proc/3/stat": stat(3, 8, 25, 2), "proc/9/stat": stat(9, 6, 999, 500)}, 100, 3)
	must.NoError(t, os.RemoveAll(filepath.Join(m.root, "proc/3")))
	check("it was reaped", files{"proc/self/stat": stat(7, 6, 75, 999)}, 50, 1)
	check("time was lost", files{"proc/self/stat": stat(7, 6, 0, 999)}, 0, 1)
	check("others are not read again", files{"proc/9/stat": stat(9, 7, 0, 500)}, 0, 1)
	for range rescanEvery {
		m.read()
	}
	check("an ID was reused", nil, 0, 501)
}

// Garbage stays resident in an idle entrypoint.
func TestOtherProcessesCostLittleMemory(t *testing.T) {
	const count = 200
	m, machine := &meter{root: t.TempDir()}, started(7, 6, 0)
	for pid := 1000; pid < 1000+count; pid++ {
		machine[fmt.Sprintf("proc/%d/stat", pid)] = stat(pid, 1, 1, 1)
	}
	machine.write(t, m.root)
	m.read()
	least := uint64(math.MaxUint64) // the runtime allocates too, as for a new thread
	for range 5 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		m.read()
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	if each := least / count; each > 50 {
		t.Errorf("a reading allocates %d bytes for each process", each)
	}
}

func FuzzKernelFiles(f *testing.F) {
	f.Add(stat(1, 0, 2, 3), "0::/a\n", "36 27 0:32 / /sys/fs/cgroup ro - cgroup2 cgroup rw\n")
	f.Fuzz(func(t *testing.T, stat, cgroups, mounts string) {
		parseProcess([]byte(stat))
		if dir, top := (hierarchies{"/", cgroups, mounts}).find("cgroup2", ""); top && dir == "" {
			t.Error("no directory is the top of a mount")
		}
	})
}

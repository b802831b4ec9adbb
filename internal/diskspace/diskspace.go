// Package diskspace measures how full file systems are. It does not know what is in them.
package diskspace

import "syscall"

// Usage says how full a file system is, in bytes.
type Usage struct {
	Path string // the first path in the file system that was asked for
	Size uint64
	Used uint64
	Free uint64 // without the space that is reserved for root
}

// Reserve returns how much of a machine's disk is kept for the system: a tenth, but between 1 and 10 GiB.
func (u Usage) Reserve() uint64 { return min(max(u.Size/10, 1<<30), 10<<30) }

// Floor returns the free space below which logs are deleted: a third of the reserve, but at most 2 GiB. Volumes and
// apps that grow are stopped while about half of the reserve or more is free, so they cost nobody any logs.
func (u Usage) Floor() uint64 { return min(u.Reserve()/3, 2<<30) }

// Measure returns the usage of the file system that has a path.
func Measure(path string) (Usage, error) {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(path, &fs); err != nil {
		return Usage{}, err
	}
	return usageOf(path, &fs), nil
}

// Free returns how many bytes are left in the file system that has a path.
func Free(path string) (int64, error) {
	usage, err := Measure(path)
	return int64(usage.Free), err
}

// Of measures the file systems that have these paths, each once. It leaves out paths that cannot be reached,
// and file systems that are read-only or have no size.
func Of(paths ...string) (list []Usage) {
	type identity struct {
		id     syscall.Fsid
		blocks uint64
	}
	seen := map[identity]bool{}
	for _, path := range paths {
		var fs syscall.Statfs_t
		if syscall.Statfs(path, &fs) != nil {
			continue
		}
		id := identity{fs.Fsid, fs.Blocks}
		if fs.Blocks == 0 || fs.Flags&readOnly != 0 || seen[id] {
			continue
		}
		seen[id] = true
		list = append(list, usageOf(path, &fs))
	}
	return list
}

func usageOf(path string, fs *syscall.Statfs_t) Usage {
	blockSize := uint64(fs.Bsize)
	return Usage{
		Path: path,
		Size: fs.Blocks * blockSize,
		Used: (fs.Blocks - fs.Bfree) * blockSize,
		Free: fs.Bavail * blockSize,
	}
}

// readOnly is ST_RDONLY and MNT_RDONLY. Such file systems are often full on purpose.
const readOnly = 1

package redis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"waypoint/database/supervisor"
	"waypoint/internal/task"
)

const (
	dataDir  = supervisor.DataDir + "/redis"
	stateDir = supervisor.DataDir + "/state"

	// The files in stateDir: see the type disk.
	syncedFile     = "synced"
	replicatedFile = "replicated"

	fetchTimeout = 5 * time.Second
	writeEvery   = 500 * time.Millisecond // twice as often as a member that serves has a new position
)

// lockVolume waits until no other container uses the volume. A swarm may start the next container while it stops the
// last one. The lock lasts until the file is closed, here and in all programs that have inherited it.
func lockVolume(ctx context.Context) (*os.File, error) {
	for {
		file, err := tryLock(supervisor.DataDir + "/lock")
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return file, err
		}
		if err := task.Sleep(ctx, 100*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

// tryLock fails with EWOULDBLOCK if another process has locked the file.
func tryLock(path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		file.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return file, nil
}

// prepareVolume removes what an interrupted test, import or copy has left, and makes the state say whether there is
// data.
func prepareVolume() error {
	leftovers, _ := filepath.Glob(dataDir + "/temp-*") // the pattern is valid
	leftovers = append(leftovers, supervisor.DataDir+"/test", supervisor.DataDir+"/import")
	if !supervisor.Exists(dataDir + "/appendonlydir/appendonly.aof.manifest") {
		leftovers = append(leftovers, filepath.Join(stateDir, syncedFile))
	}
	for _, path := range leftovers {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	return errors.Join(os.MkdirAll(dataDir, 0o700), os.MkdirAll(stateDir, 0o700))
}

// readDisk reads this member's stateDir, or a copy of another member's.
func readDisk(dir string) (disk, error) {
	var d disk
	_, err := os.Stat(filepath.Join(dir, replicatedFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return disk{}, err
	}
	d.replicated = err == nil

	synced, err := os.Stat(filepath.Join(dir, syncedFile))
	if errors.Is(err, os.ErrNotExist) {
		return d, nil
	}
	if err != nil {
		return disk{}, err
	}
	text, err := os.ReadFile(filepath.Join(dir, syncedFile))
	d.synced = true
	d.syncedAt = synced.ModTime()
	d.position = parsePosition(string(text))
	return d, err
}

// fetchDisk reads the state of another member through its rsync daemon, which also runs while its Redis does not.
func fetchDisk(ctx context.Context, number int, password string) (disk, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	source := fmt.Sprintf("rsync://member@127.0.0.1:%d/state/", rsyncPorts+number)
	local := fmt.Sprintf("%s/state-%d/", supervisor.ConfigDir, number)
	rsync := supervisor.Command(ctx, "rsync", "--archive", "--ignore-times", "--delete", source, local)
	rsync.Env = append(os.Environ(), "RSYNC_PASSWORD="+password)
	if err := rsync.Run(); err != nil {
		return disk{}, err
	}
	return readDisk(local)
}

// writeReplicated returns when the mark is on the disk.
func writeReplicated(dir string) error {
	path := filepath.Join(dir, replicatedFile)
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		return err
	}
	return errors.Join(syncPath(path), syncPath(dir))
}

// writeSynced records that the member has data, and at which position. It returns when the file is on the disk. If the
// file is new, all of the data is on the disk too.
func writeSynced(dir string, at position) error {
	path := filepath.Join(dir, syncedFile)
	isNew := !supervisor.Exists(path)
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	// Emptying the file needs no free space, and sets its time too. A member with a full disk must still serve reads.
	_, err = file.WriteString(at.text())
	if err != nil || !at.known() {
		_ = file.Truncate(0)
	}
	if isNew {
		return supervisor.SyncFileSystem(file)
	}
	return file.Sync()
}

func syncPath(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return file.Sync()
}

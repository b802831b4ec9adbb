package filetree

import (
	"archive/tar"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// This file keeps the extended attributes of regular files and directories, in the PAX records that GNU tar has for them.

const (
	attributeRecord     = "SCHILY.xattr."
	aclPrefix           = "system.posix_acl_"
	capabilityAttribute = "security.capability"
	// maxLostText is the length from which Stats.LostText names no further attributes.
	maxLostText = 2 << 10
)

// attributes has the values of extended attributes by their names.
type attributes map[string]string

// isOfMachine reports whether an attribute is bookkeeping of the system that has the file, and so never travels.
func isOfMachine(name string) bool {
	return name == "security.selinux" || strings.HasPrefix(name, "btrfs.") || strings.HasPrefix(name, "com.apple.")
}

// sets reports whether the request may give a file an attribute. Capabilities are as dangerous as the setuid bit.
func (r Request) sets(name string) bool {
	return strings.HasPrefix(name, "user.") || strings.HasPrefix(name, aclPrefix) || (name == capabilityAttribute && !r.NoSetID)
}

// mirrors reports whether the target must lose an attribute that the source lacks. Where files adopt the owners of the
// target, its ACLs stay too, because apps may need them to write.
func (r Request) mirrors(name string) bool {
	isAdopted := r.Adopt && strings.HasPrefix(name, aclPrefix)
	return r.sets(name) && !isAdopted
}

func readAttributes(file *os.File) (attributes, error) {
	fd := int(file.Fd())
	names, err := readSized(func(buffer []byte) (int, error) { return unix.Flistxattr(fd, buffer) })
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return nil, fmt.Errorf("list its extended attributes: %w", err)
	}
	all := attributes{}
	for name := range strings.SplitSeq(names, "\x00") {
		if name == "" || isOfMachine(name) {
			continue
		}
		value, err := readSized(func(buffer []byte) (int, error) { return unix.Fgetxattr(fd, name, buffer) })
		if errors.Is(err, unix.ENODATA) {
			continue // An app has just removed it.
		}
		if err != nil {
			return nil, fmt.Errorf("read its extended attribute %q: %w", name, err)
		}
		all[name] = value
	}
	return all, nil
}

// readSized makes a system call that returns the necessary size if it gets no buffer.
func readSized(call func(buffer []byte) (int, error)) (string, error) {
	const limit = 64 << 10 // This is Linux's limit for the list of names and for each value.
	size, err := call(nil)
	if err != nil || size == 0 {
		return "", err
	}
	buffer := make([]byte, size)
	size, err = call(buffer)
	if errors.Is(err, unix.ERANGE) { // It has grown meanwhile.
		buffer = make([]byte, limit)
		size, err = call(buffer)
	}
	if err != nil {
		return "", err
	}
	return string(buffer[:size]), nil
}

// attributes reads the attributes of a regular file or a directory.
func (f found) attributes() (attributes, error) {
	file, err := f.dir.OpenFile(f.name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return readAttributes(file)
}

// attributeDigest sums up the attributes that a request mirrors. It is empty if they cannot be read.
func (f found) attributeDigest(req Request) string {
	all, err := f.attributes()
	if err != nil {
		return ""
	}
	maps.DeleteFunc(all, func(name, _ string) bool { return !req.mirrors(name) })
	return digest(fmt.Sprintf("%q", all))
}

// records returns the attributes as PAX records, in whose keys GNU tar escapes two characters.
func (a attributes) records() map[string]string {
	records := map[string]string{}
	for name, value := range a {
		escaped := strings.ReplaceAll(strings.ReplaceAll(name, "%", "%25"), "=", "%3D")
		records[attributeRecord+escaped] = value
	}
	return records
}

func attributesIn(header *tar.Header) attributes {
	all := attributes{}
	for key, value := range header.PAXRecords {
		if escaped, found := strings.CutPrefix(key, attributeRecord); found && !isOfMachine(escaped) {
			name := strings.ReplaceAll(strings.ReplaceAll(escaped, "%3D", "="), "%25", "%")
			all[name] = value
		}
	}
	return all
}

// setAttributes gives a writable file the attributes in its header, and counts those that it cannot have. It removes the
// others, which even a new file can have from the default ACL of its directory.
func (u *unpacker) setAttributes(file *os.File, header *tar.Header) error {
	present, err := readAttributes(file)
	if err != nil {
		return err
	}
	wanted := attributesIn(header)
	for name, value := range present {
		if wantedValue, isWanted := wanted[name]; isWanted && wantedValue == value {
			delete(wanted, name)
		} else if u.req.mirrors(name) {
			if err := unix.Fremovexattr(int(file.Fd()), name); err != nil {
				return fmt.Errorf("remove its extended attribute %q: %w", name, err)
			}
		}
	}
	// The attributes "user.*" come first, because an ACL can take away the permission to set them.
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(wanted))) {
		err := fs.ErrPermission
		if u.req.sets(name) {
			err = unix.Fsetxattr(int(file.Fd()), name, []byte(wanted[name]), 0)
		}
		if err != nil {
			u.stats.lose(header.Name, name, err)
		}
	}
	return nil
}

// lose notes that the copy of a file lacks an attribute.
func (s *Stats) lose(file, attribute string, why error) {
	s.Lost++
	if len(s.LostText) < maxLostText {
		s.LostText += fmt.Sprintf("%.255q of %.1024q: %v\n", attribute, file, why)
	}
}

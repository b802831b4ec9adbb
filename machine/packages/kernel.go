package packages

import (
	"cmp"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// RebootRequired reports whether the system in root asks for a reboot, or has a newer kernel than the running one.
func RebootRequired(root fs.FS, bootedAt time.Time) bool {
	if _, err := fs.Stat(root, "run/reboot-required"); err == nil {
		return true
	}
	release, err := fs.ReadFile(root, "proc/sys/kernel/osrelease")
	if err != nil {
		return false
	}
	running := strings.TrimSpace(string(release))
	// Debian 12 has published some kernels under the release of the one before.
	if info, err := fs.Stat(root, "var/lib/dpkg/info/linux-image-"+running+".list"); err == nil && info.ModTime().After(bootedAt) {
		return true
	}
	const prefix = "boot/vmlinuz-"
	images, _ := fs.Glob(root, prefix+"*") // The pattern is valid.
	return slices.ContainsFunc(images, func(path string) bool { return isNewerKernel(path[len(prefix):], running) })
}

// kernelRelease splits a release such as "6.12.43+deb13-cloud-amd64" into its version, its build and its flavor.
var kernelRelease = regexp.MustCompile(`^([0-9]+(?:[.-][0-9]+)*)(.*?)(-[a-z].*)?$`)

// isNewerKernel compares two releases. A kernel of another flavor is never newer, because the machine may not boot it.
func isNewerKernel(installed, running string) bool {
	a, b := kernelRelease.FindStringSubmatch(installed), kernelRelease.FindStringSubmatch(running)
	if a == nil || b == nil || a[3] != b[3] {
		return false
	}
	return cmp.Or(slices.Compare(numbers(a[1]), numbers(b[1])), slices.Compare(numbers(a[2]), numbers(b[2]))) > 0
}

func numbers(text string) (all []int) {
	for digits := range strings.FieldsFuncSeq(text, func(r rune) bool { return !unicode.IsDigit(r) }) {
		n, _ := strconv.Atoi(digits) // A number that is too large counts as the largest.
		all = append(all, n)
	}
	return all
}

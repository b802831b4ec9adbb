package sandbox

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"

	"waypoint/internal/statedir"
	"waypoint/runner/engine"
)

const (
	// rootDirs have programs and libraries. On most machines they are links into /usr.
	rootDirs = "/bin /sbin /lib /lib32 /lib64 /libx32"
	// sharedPaths has patterns for the programs, and for those files of /etc that they need and that have no secrets.
	// Mounts leave out the file systems below them, and /usr/local may be one.
	sharedPaths = "/usr /usr/local /etc/alternatives /etc/ld.so.cache /etc/ld-musl-*.path " +
		"/etc/ssl/certs /etc/ssl/cert.pem /etc/ssl/openssl.cnf /etc/ca-certificates /etc/crypto-policies " +
		"/etc/pki/ca-trust /etc/pki/tls/cert.pem /etc/pki/tls/certs/ca-bundle.crt " +
		"/etc/os-release /etc/debian_version /etc/localtime /etc/protocols /etc/services /etc/mime.types /etc/fonts " +
		"/etc/java-*/security /etc/java-*/*.cfg /etc/java-*/logging.properties /etc/maven/m2.conf /etc/maven/logging " +
		"/etc/php/*/mods-available /etc/php/*/cli/conf.d"
	// hiddenDirs are among the programs, but have settings and data.
	hiddenDirs = "/usr/etc /usr/src /usr/local/etc /usr/local/src /usr/local/var"
)

// programMounts returns the mounts that give a container the machine's programs.
func programMounts() (mounts []mount.Mount) {
	shared := programPaths()
	for _, path := range shared {
		mounts = append(mounts, engine.ReadOnly(bind(path, path)))
	}
	state, _ := statedir.Path("") // Without such a directory, there is nothing to hide.
	hidden := append(strings.Fields(hiddenDirs), os.Getenv("HOME"), state)
	slices.Sort(hidden)
	for _, dir := range slices.Compact(hidden) {
		contains := func(path string) bool { return strings.HasPrefix(dir, path+"/") }
		if isDir(dir) && slices.ContainsFunc(shared, contains) {
			mounts = append(mounts, mount.Mount{Type: mount.TypeTmpfs, Target: dir})
		}
	}
	return mounts
}

// programPaths returns the files and directories of this machine that a container may read.
func programPaths() []string {
	paths := slices.DeleteFunc(strings.Fields(rootDirs), func(dir string) bool { return !isDir(dir) })
	for pattern := range strings.FieldsSeq(sharedPaths) {
		matches, _ := filepath.Glob(pattern) // The patterns are valid.
		paths = append(paths, matches...)
	}
	// Apps and their secrets are in /opt too, so a container gets only the packages that the runner is set up to use.
	for _, dir := range append(filepath.SplitList(os.Getenv("PATH")), os.Getenv("GOROOT"), os.Getenv("JAVA_HOME")) {
		if rest, isOptional := strings.CutPrefix(filepath.Clean(dir), "/opt/"); isOptional {
			name, _, _ := strings.Cut(rest, "/")
			paths = append(paths, "/opt/"+name)
		}
	}
	paths = append(paths, os.Getenv("SSL_CERT_FILE"))
	paths = slices.DeleteFunc(paths, func(path string) bool {
		_, err := os.Stat(path)
		return err != nil || !filepath.IsAbs(path) || path == os.Getenv("HOME")
	})
	slices.Sort(paths)
	return slices.Compact(paths)
}

// isDir reports whether a path is a directory, and no link to one.
func isDir(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.IsDir()
}

// bind returns the mount of a path without the file systems below it, which engines before release 25 would leave
// writable in a read-only mount.
func bind(source, target string) mount.Mount {
	options := &mount.BindOptions{NonRecursive: true}
	return mount.Mount{Type: mount.TypeBind, Source: source, Target: target, BindOptions: options}
}

// Command deb packs a directory tree as the Debian package "waypoint", with nfpm. scripts/package calls it.
package main

import (
	"errors"
	"flag"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
)

const description = `build, deploy and release applications on a small cluster
Waypoint serves the URLs of apps, streams their logs, opens shells in them
and runs their databases, on servers of which any one may fail.

This package has the command line, the server, the runner, the machine
service, the entrypoint and the supervisor of database members.
Its services stay off until they are configured and enabled.`

func main() {
	info := &nfpm.Info{Name: "waypoint", Platform: "linux", Section: "admin", Description: description, VersionSchema: "none", DisableGlobbing: true}
	info.Depends = []string{"init-system-helpers (>= 1.52)", "procps", "systemd | systemd-standalone-sysusers | systemd-sysusers"}
	info.Recommends = []string{"ca-certificates", "git", "nftables"}
	info.Suggests = []string{"docker.io | docker-ce", "git-lfs", "openssh-client"}
	flag.StringVar(&info.Version, "version", "", "Debian version")
	flag.StringVar(&info.Arch, "arch", "", "Go architecture")
	flag.StringVar(&info.Maintainer, "maintainer", "", "name <address>")
	flag.StringVar(&info.Deb.Compression, "compression", "gzip", "gzip, xz, zstd or none")
	root := flag.String("root", "", "directory with the files")
	scripts := flag.String("scripts", "", "directory with the maintainer scripts")
	seconds := flag.Int64("time", 0, "Unix time of all files")
	out := flag.String("out", "", "file to write")
	flag.Parse()

	info.MTime = time.Unix(*seconds, 0).UTC()
	info.Scripts = nfpm.Scripts{
		PostInstall: filepath.Join(*scripts, "postinst"), PreRemove: filepath.Join(*scripts, "prerm"), PostRemove: filepath.Join(*scripts, "postrm"),
	}
	if err := write(info, *root, *out); err != nil {
		log.Fatalf("write %s: %v", *out, err)
	}
}

func write(info *nfpm.Info, root, out string) error {
	err := fs.WalkDir(os.DirFS(root), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content := &files.Content{Source: filepath.Join(root, path), Destination: "/" + path, FileInfo: &files.ContentFileInfo{MTime: info.MTime}}
		if strings.HasPrefix(path, "etc/") {
			content.Type = files.TypeConfig
		}
		info.Contents = append(info.Contents, content)
		return nil
	})
	if err != nil {
		return err
	}
	file, err := os.Create(out)
	if err != nil {
		return err
	}
	return errors.Join(deb.Default.Package(nfpm.WithDefaults(info), file), file.Close())
}

package programs

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"debug/elf"
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/must"
)

// program returns the smallest file that is a program for a CPU.
func program(t *testing.T, cpu elf.Machine) []byte {
	header := elf.Header64{Machine: uint16(cpu), Version: 1, Type: uint16(elf.ET_EXEC)}
	copy(header.Ident[:], elf.ELFMAG+"\x02\x01\x01")
	data, err := binary.Append(nil, binary.LittleEndian, header)
	must.NoError(t, err)
	return data
}

// release returns the programs of an archive for a CPU, which include those for containers of the other CPU.
func release(t *testing.T, own, other elf.Machine, otherName string) map[string][]byte {
	return map[string][]byte{
		"waypoint": program(t, own), "waypoint-entrypoint": program(t, own), "waypoint-member": program(t, own),
		"waypoint-entrypoint-linux-" + otherName: program(t, other), "README.md": []byte("text"),
	}
}

func archive(t *testing.T, files map[string][]byte) []byte {
	var packed bytes.Buffer
	compressed := gzip.NewWriter(&packed)
	w := tar.NewWriter(compressed)
	for name, data := range files {
		must.NoError(t, w.WriteHeader(&tar.Header{Name: "waypoint_0.3.0/" + name, Size: int64(len(data))}))
		_, err := w.Write(data)
		must.NoError(t, err)
	}
	must.NoError(t, w.Close())
	must.NoError(t, compressed.Close())
	return packed.Bytes()
}

func TestProgramsAreFoundForTheCPU(t *testing.T) {
	amd, arm := release(t, elf.EM_X86_64, elf.EM_AARCH64, "arm64"), release(t, elf.EM_AARCH64, elf.EM_X86_64, "amd64")
	armArchive := archive(t, arm)
	dist := map[string][]byte{"waypoint_0.3.0_linux_arm64.tar.gz": armArchive, "waypoint_0.3.0_arm64.deb": []byte("deb")}
	mac := map[string][]byte{"waypoint": []byte("Mach-O"), "waypoint-entrypoint-linux-amd64": program(t, elf.EM_X86_64)}
	const armNames = "waypoint waypoint-entrypoint waypoint-entrypoint-linux-amd64 waypoint-member"
	for _, c := range []struct {
		name          string
		files         map[string][]byte
		path, arch    string
		preferPackage bool
		want          string // the names of the files, or a part of the error
	}{
		{"directory", amd, "", "amd64", true, "waypoint waypoint-entrypoint waypoint-entrypoint-linux-arm64 waypoint-member"},
		{"another CPU", amd, "", "arm64", false, "pass -from=bin/linux-arm64"},
		{"macOS", mac, "", "amd64", false, "GOOS=linux GOARCH=amd64 scripts/build bin/linux-amd64"},
		{"incomplete", map[string][]byte{"waypoint": amd["waypoint"]}, "", "amd64", false, "waypoint-entrypoint for linux/amd64 is missing"},
		{"archive", dist, "waypoint_0.3.0_linux_arm64.tar.gz", "arm64", true, armNames},
		{"archive of another CPU", dist, "waypoint_0.3.0_linux_arm64.tar.gz", "amd64", true, "no programs for linux/amd64"},
		{"package", dist, "waypoint_0.3.0_arm64.deb", "arm64", false, "waypoint.deb"},
		{"package of another CPU", dist, "waypoint_0.3.0_arm64.deb", "amd64", false, "no programs for linux/amd64"},
		{"release", dist, "", "arm64", false, armNames},
		{"release for a machine with the package", dist, "", "arm64", true, "waypoint.deb"},
		{"two releases", map[string][]byte{"waypoint_1_arm64.deb": nil, "waypoint_2_arm64.deb": nil}, "", "arm64", true, "several releases"},
		{"cut off", map[string][]byte{"a.tar.gz": armArchive[:len(armArchive)-6]}, "a.tar.gz", "arm64", false, "unexpected EOF"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			for name, data := range c.files {
				must.NoError(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
			}
			source, err := Open(filepath.Join(dir, c.path))
			must.NoError(t, err)
			set, err := source.For(t.Context(), c.arch, c.preferPackage)
			if err != nil {
				if !strings.Contains(err.Error(), c.want) {
					t.Errorf("got %v, want %s", err, c.want)
				}
				return
			}
			var names []string
			for _, file := range append(set.Programs, set.Package) {
				if file != nil {
					names = append(names, file.Name)
				}
			}
			if got := strings.Join(names, " "); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

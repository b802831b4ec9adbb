package starter

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

const (
	appDir  = "/app"  // where a new Dockerfile puts the sources
	dataDir = "/data" // where it keeps the files that would otherwise lie between the sources

	volumeAdvice = "Each deployment loses such files, unless they are in a volume: " +
		`add "data:/PATH" to the volumes in its deploy block (see "waypoint help volumes")`
)

var (
	// databaseLiteral matches a string with the path of a database, also as a URL.
	databaseLiteral = regexp.MustCompile(`["'](?:sqlite[+\w]*:(?:///)?|file:)?([\w./-]+\.(?:db|sqlite3?))["'?]`)
	databaseFile    = regexp.MustCompile(`\.(db|sqlite3?)(-\w+)?$`)
	uploadsLiteral  = regexp.MustCompile(`["']((?:[\w.-]+/)*uploads)/?["']`)
	// ownDirectory matches the code after a name whose directory is given separately.
	ownDirectory = regexp.MustCompile(`^,\s*dir:`)
	// joinsPath matches the code before a string that is only the end of a path.
	joinsPath = regexp.MustCompile(`(?i)(join|resolve)\(.*,\s*$|[/+.]\s*$`)
)

// storage says where a server keeps data. Relative paths begin at its sources.
type storage struct {
	Directories []string // each of them gets a volume
	Links       []string // SQLite files that become links into dataDir
	Mounts      []string // the absolute paths of all volumes
	usesDataDir bool
	// moved maps local files and directories to their names in dataDir, where the app's settings put them there.
	moved map[string]string
}

func isUploads(dir string) bool { return path.Base(dir) == "uploads" }

// flat turns a path into a name.
func flat(file string) string { return strings.ReplaceAll(file, "/", "-") }

func (s sources) databases() []string {
	isThumbnails := func(file string) bool { return path.Base(file) == "Thumbs.db" }
	return slices.DeleteFunc(s.withExtension(".db", ".sqlite", ".sqlite3"), isThumbnails)
}

// sqliteSign returns a file that suggests that the app uses SQLite, or "".
func (s sources) sqliteSign() string {
	manifests := s.glob("config/database.yml", ".env.example", "prisma/schema.prisma",
		"package.json", "requirements.txt", "pyproject.toml", "go.mod", "Cargo.toml")
	file, _ := s.search(`sqlite|SQLite3`, append(manifests, s.code()...)...)
	return cmp.Or(append(s.databases(), file)...)
}

// storageWarnings says what an app without a plan may keep in its container.
func (s sources) storageWarnings() []string {
	var kept []string
	if sign := s.sqliteSign(); sign != "" {
		kept = append(kept, "a SQLite database, as "+sign+" shows")
	}
	if sign := anyOf("config/storage.yml", "config/filesystems.php")(s); sign != "" {
		kept = append(kept, "uploads, as "+sign+" shows")
	}
	if len(kept) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the app may keep %s. %s", strings.Join(kept, ", and "), volumeAdvice)}
}

// literals returns the whole paths that the code names, relative to the sources.
func (s sources) literals(literal *regexp.Regexp) (paths []string) {
	for _, file := range append(s.code(), s.settings()...) {
		text := s.text(file)
		for _, match := range literal.FindAllStringSubmatchIndex(text, -1) {
			const context = 100
			before, name := text[max(0, match[0]-context):match[0]], text[match[2]:match[3]]
			if joinsPath.MatchString(before) || path.IsAbs(name) || ownDirectory.MatchString(text[match[1]:min(len(text), match[1]+context)]) {
				continue
			}
			if path.Ext(file) == ".php" && s.has("public/index.php") { // PHP runs in the directory of the requested script.
				name = path.Join("public", name)
			}
			paths = append(paths, path.Clean(name))
		}
	}
	return paths
}

// findDatabases looks for the SQLite files of an app whose framework has no place for them.
func (v *server) findDatabases() {
	sign := v.src.sqliteSign()
	if sign == "" {
		return
	}
	files := v.plainPaths(append(v.src.databases(), v.src.literals(databaseLiteral)...))
	if len(files) == 0 && v.OwnDockerfile == "" {
		v.warn("%s names SQLite, but the path of the database is unclear: let the app keep it in %s, "+
			"or each deployment loses it", sign, dataDir)
	}
	// A directory that has only databases becomes a volume, which also keeps the databases that nothing names.
	for _, file := range files {
		dir := path.Dir(file)
		isOther := func(name string) bool { return strings.HasPrefix(name, dir+"/") && !databaseFile.MatchString(name) }
		if dir != "." && !v.isInVolume(file) && !slices.ContainsFunc(v.src.files, isOther) && strings.Count(dir, "/") < maxDepth-1 {
			v.Directories = append(v.Directories, dir)
		}
	}
	v.Links = slices.DeleteFunc(slices.Clone(files), v.isInVolume)
	v.usesDataDir = len(files) == 0 || len(v.Links) > 0
}

func (v *server) isInVolume(file string) bool {
	return slices.ContainsFunc(v.Directories, func(dir string) bool { return strings.HasPrefix(file, dir+"/") })
}

// findUploads looks for the uploads of an app whose framework has no place for them.
func (v *server) findUploads() {
	existing := slices.DeleteFunc(slices.Clone(v.src.dirs), func(dir string) bool { return !isUploads(dir) })
	dirs := v.plainPaths(append(existing, v.src.literals(uploadsLiteral)...))
	// A route or a module can have this name too, and a volume would hide its code.
	dirs = slices.DeleteFunc(dirs, func(dir string) bool {
		inner := listSources(path.Join(v.src.dir, dir), "")
		isGuard := func(file string) bool { return path.Base(file) == "index.php" }
		return len(slices.DeleteFunc(inner.code(), isGuard)) > 0 || v.src.has(dir+".js", dir+".ts")
	})
	v.Directories = append(v.Directories, dirs...)
	sign, _ := v.src.search(`multer|formidable|move_uploaded_file|request\.files|UploadFile|FormFile`, v.src.code()...)
	if sign != "" && len(dirs) == 0 {
		v.warn("%s takes uploads, but their directory is unclear. %s", sign, volumeAdvice)
	}
}

// plainPaths returns each path once, except for those that cannot be written into a Dockerfile.
func (v *server) plainPaths(paths []string) (plain []string) {
	slices.Sort(paths)
	for _, name := range slices.Compact(paths) {
		if plainPath.MatchString(name) {
			plain = append(plain, name)
		} else {
			v.warn("the app may keep data in %q. %s", name, volumeAdvice)
		}
	}
	return plain
}

func (v *server) mountInNewImage() {
	v.mountDirectories(path.Join(appDir, v.Place.Dir))
	if !v.usesDataDir {
		return
	}
	v.mount("data", dataDir)
	for _, file := range v.Links {
		if !v.src.has(file) {
			v.warn("the code names the database %s: if the app opens it at another path, correct the link in the Dockerfile", file)
		}
		v.warnOfLocalData(file, "data:/"+flat(file))
	}
	for _, local := range slices.Concat(v.src.files, v.src.dirs) {
		if name, isMoved := v.moved[local]; isMoved {
			v.warnOfLocalData(local, "data:/"+name)
		}
	}
}

// mountInOwnImage assumes that the user's Dockerfile has the sources in its working directory.
func (v *server) mountInOwnImage() {
	if v.usesDataDir {
		v.warn("the app may keep a SQLite database or uploads beside its code. %s", volumeAdvice)
	}
	workdir := lastStage(v.src.text(v.OwnDockerfile)).workdir
	if path.IsAbs(workdir) && plainPath.MatchString(workdir[1:]) {
		v.mountDirectories(workdir)
		return
	}
	for _, dir := range v.Directories {
		v.warn("the app keeps data in %s, but no WORKDIR says where that is in the image. %s", dir, volumeAdvice)
	}
}

func (v *server) mountDirectories(root string) {
	for _, dir := range v.Directories {
		volume := strings.TrimLeft(strings.ToLower(flat(dir)), "_")
		if volume == "data" && v.usesDataDir {
			volume = "app-data"
		}
		v.mount(volume, path.Join(root, dir))
		v.warnOfLocalData(dir, volume+":/")
	}
}

// volumePrefix keeps the volumes of a project's servers apart.
func (v *server) volumePrefix() string {
	if v.siblings == nil {
		return ""
	}
	return v.Name + "-"
}

func (v *server) mount(volume, target string) {
	v.Volumes = append(v.Volumes, v.volumePrefix()+volume+":"+target)
	v.Mounts = append(v.Mounts, target)
}

// warnOfLocalData says how a file or directory gets into its volume, unless it has only placeholders such as .keep.
func (v *server) warnOfLocalData(local, target string) {
	_ = fs.WalkDir(os.DirFS(v.src.dir), local, func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasPrefix(entry.Name(), ".") {
			return nil
		}
		source := local
		if file != local {
			source += "/."
		}
		if v.siblings != nil { // The user is in the root.
			source = v.Place.Dir + "/" + source
		}
		v.warn(`the data in %s does not go along. To bring it, run "waypoint volume cp %s %s" after the first `+
			`"waypoint up" (see "waypoint help builds")`, local, source, v.volumePrefix()+target)
		return fs.SkipAll
	})
}

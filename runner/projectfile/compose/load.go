package compose

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/tree"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"

	"waypoint/internal/envfile"
	"waypoint/internal/task"
	"waypoint/internal/textfile"
)

// maxFile is the size of the largest file that is read, in bytes, as for project files.
const maxFile = 1 << 20

const dotEnv = ".env"

// input is what is known of the Compose files of a directory.
type input struct {
	dir     string
	options Options
	vars    *variables
	files   sources
	needs   map[string]bool
}

// reader loads them.
type reader struct{ *input }

func newReader(dir string, options Options) *reader {
	return &reader{&input{dir: dir, options: options, vars: newVariables(), needs: map[string]bool{}}}
}

// Exists reports whether a directory has a Compose file with a standard name, or the values or its .env name one.
func Exists(dir string, values map[string]string) bool {
	r := newReader(dir, Options{Values: values})
	_ = r.readVariables() // Translate reports the error if there is a Compose file
	return len(r.composeFiles()) > 0
}

// readRegular reads a file of limited size. Devices and pipes may never end.
func readRegular(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, errors.New("it is not a regular file")
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return textfile.ReadRaw(f, maxFile)
}

// fileProblem describes an error about a whole file, or about the line that it begins with.
func fileProblem(path string, err error) *Problem {
	if failed := (*fs.PathError)(nil); errors.As(err, &failed) {
		err = failed.Err
	}
	p := &Problem{Position: Position{File: path}, Message: err.Error(), Refused: true}
	if found := regexp.MustCompile(`\bline (\d+)`).FindAllStringSubmatch(p.Message, -1); found != nil {
		p.Line, _ = strconv.Atoi(found[len(found)-1][1])
		p.Column = 1
	}
	return p
}

func absolute(dir, path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(dir, path)
}

// readVariables sets the variables of the options, and of the directory's .env.
func (r *reader) readVariables() error {
	for name, value := range r.options.Values {
		r.vars.define(name, value, "")
	}
	for _, name := range r.vars.placeholders {
		r.vars.define(name, "1", "")
	}
	r.vars.define("PWD", r.dir, "")
	list := r.vars.get(envEnvFiles)
	for _, name := range slices.Backward(strings.Split(cmp.Or(list, dotEnv), ",")) {
		if err := r.readDotEnv(absolute(r.dir, name), list != ""); err != nil {
			return err
		}
	}
	return nil
}

// readDotEnv sets the variables of a file that have no value yet.
func (r *reader) readDotEnv(path string, required bool) error {
	if info, err := os.Stat(path); !required && (errors.Is(err, fs.ErrNotExist) || err == nil && info.IsDir()) {
		return nil // Python's virtual environments have that name too
	}
	entries, err := r.readEnvFile(path, r.vars.lookup)
	for _, entry := range slices.Backward(entries) {
		if known := r.vars.byName[entry.Name]; known == nil && !entry.NoValue {
			r.vars.define(entry.Name, entry.Value, path)
		}
	}
	return err
}

func (r *input) readEnvFile(path string, lookup func(string) (string, bool)) ([]envfile.Entry, error) {
	raw, err := readRegular(path)
	if err != nil {
		return nil, fileProblem(path, err)
	}
	r.needs[path] = true
	entries, err := envfile.Parse(raw, lookup)
	if err != nil {
		return nil, fileProblem(path, err)
	}
	return entries, nil
}

// composeFiles returns the files that Docker Compose would merge.
func (r *reader) composeFiles() (paths []string) {
	if list := r.vars.get(EnvFile); list != "" {
		for name := range strings.SplitSeq(list, cmp.Or(r.vars.get(EnvSeparator), string(os.PathListSeparator))) {
			paths = append(paths, absolute(r.dir, name))
		}
		return paths
	}
	for _, names := range [][]string{
		{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"},
		{"compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"},
	} {
		at := slices.IndexFunc(names, func(name string) bool {
			info, err := os.Stat(filepath.Join(r.dir, name))
			return err == nil && !info.IsDir()
		})
		if at < 0 {
			break
		}
		paths = append(paths, filepath.Join(r.dir, names[at]))
	}
	return paths
}

// load returns the merged project. Its texts have references in place of the values of variables.
func (r *reader) load() (*types.Project, error) {
	if err := r.readVariables(); err != nil {
		return nil, err
	}
	paths := r.composeFiles()
	if len(paths) == 0 {
		return nil, fileProblem(filepath.Join(r.dir, "compose.yaml"), fs.ErrNotExist)
	}
	details := types.ConfigDetails{WorkingDir: filepath.Dir(paths[0])}
	if details.WorkingDir != r.dir {
		if err := r.readDotEnv(filepath.Join(details.WorkingDir, dotEnv), false); err != nil {
			return nil, err
		}
	}
	for _, path := range paths {
		text, err := r.readCompose(path)
		if err != nil {
			return nil, err
		}
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: path, Content: append([]byte{}, text...)})
	}
	details.Environment = r.vars.references()
	project, err := loadProject(details, func(o *loader.Options) { r.configure(o, details.WorkingDir) })
	if err != nil {
		return nil, r.explain(err)
	}
	project.ComposeFiles = paths
	return project, nil
}

// loadProject calls the library, which asserts the types of some values before it checks them.
func loadProject(details types.ConfigDetails, configure func(*loader.Options)) (project *types.Project, err error) {
	logrus.SetOutput(io.Discard) // it would log parts of values
	err = task.Protect(func() (err error) {
		project, err = loader.LoadWithContext(context.Background(), details, configure)
		return err
	})
	return project, err
}

// readCompose returns the text of a Compose file, and remembers where its attributes are.
func (r *reader) readCompose(path string) ([]byte, error) {
	text, err := readRegular(path)
	if err == nil {
		text, err = textfile.Decode(text)
	}
	if err == nil && !r.needs[path] {
		err = r.files.add(path, text)
	}
	if err != nil {
		return nil, fileProblem(path, err)
	}
	r.needs[path] = true
	return text, nil
}

func (r *reader) configure(o *loader.Options, workingDir string) {
	name := r.vars.get(EnvName)
	o.SetProjectName(cmp.Or(name, r.options.Name, loader.NormalizeProjectName(filepath.Base(workingDir)), "app"), name != "")
	o.Profiles = strings.Fields(strings.ReplaceAll(r.vars.get(envProfiles), ",", " "))
	o.SkipResolveEnvironment, o.SkipResolveLabels = true, true
	o.SkipConsistencyCheck = len(r.vars.placeholders) > 0
	// The library calls the cast for a path right after it has substituted the value there.
	o.Interpolate.Substitute = r.vars.substitute
	casts := maps.Clone(o.Interpolate.TypeCastMapping)
	o.Interpolate.TypeCastMapping = casts
	for paths, cast := range map[string]func(string) (any, error){
		"image user working_dir build.target command.* entrypoint.* healthcheck.test healthcheck.test.*": r.vars.keepText,
		"environment.* labels.* build.args.*": r.vars.keepText,
		"command entrypoint":                  r.vars.keepCommand,
		"extends.file":                        r.noteCompose,
	} {
		for path := range strings.FieldsSeq(paths) {
			casts[tree.Path("services.*."+path)] = cast
		}
	}
	casts["configs.*.content"] = r.vars.keepText
	casts["include.*"], casts["include.*.path"], casts["include.*.path.*"] = r.noteCompose, r.noteCompose, r.noteCompose
	casts["include.*.env_file"], casts["include.*.env_file.*"] = r.noteEnvFile, r.noteEnvFile
	casts["include.*.project_directory"] = func(dir string) (any, error) {
		_, err := r.noteEnvFile(filepath.Join(dir, dotEnv))
		return dir, err
	}
}

// candidates returns the files that a path in one of the Compose files may mean.
func (r *reader) candidates(path string) (found []string) {
	for _, file := range r.files {
		candidate := absolute(filepath.Dir(file.path), path)
		if info, err := os.Stat(candidate); err == nil && !info.IsDir() && !slices.Contains(found, candidate) {
			found = append(found, candidate)
		}
	}
	return found
}

// noteCompose reads a Compose file before the library, which has no limits and tells no lines.
func (r *reader) noteCompose(path string) (any, error) {
	found := r.candidates(path)
	if len(found) == 0 {
		return path, &Problem{Position: r.files.search(r.vars.last.raw), Message: "there is no file " + strconv.Quote(r.vars.last.raw) + "; only local files can be included or extended"}
	}
	for _, candidate := range found {
		if _, err := r.readCompose(candidate); err != nil {
			return path, err
		}
		if _, err := r.noteEnvFile(filepath.Join(filepath.Dir(candidate), dotEnv)); err != nil {
			return path, err
		}
	}
	return path, nil
}

// noteEnvFile is noteCompose for the variables of an included file.
func (r *reader) noteEnvFile(path string) (any, error) {
	if path == os.DevNull {
		return path, nil
	}
	for _, candidate := range r.candidates(path) {
		entries, err := r.readEnvFile(candidate, r.vars.lookup)
		if err != nil {
			return path, err
		}
		for _, entry := range entries {
			r.vars.include(entry.Name, entry.Value, candidate)
		}
	}
	return path, nil
}

// attributePath matches what the library's errors say about their place.
var attributePath = regexp.MustCompile(`\b((?:services|volumes|networks|secrets|configs)(?:\.[\w-]+)+)|service "([^"]+)"|properties '([^']+)'`)

// explain returns an error of the library with its position, and without secrets.
func (r *reader) explain(err error) *Problem {
	var problem *Problem
	var required *template.MissingRequiredError
	var panicked *task.PanicError
	message, _, _ := strings.Cut(r.vars.hide(err.Error()), "\n")
	switch {
	case errors.As(err, &problem):
		return problem
	case errors.As(err, &required):
		return &Problem{Position: r.files.search("${" + required.Variable), Message: r.vars.hide(required.Error()) + "; " + setRemedy}
	case errors.As(err, &panicked):
		message = "an attribute has the wrong type: run \"docker compose config\" to find it"
	case strings.HasSuffix(message, " false schema"):
		message = strings.TrimSuffix(message, "false schema") + "is not an attribute of Compose files: check its spelling and indentation"
	case strings.HasPrefix(message, "invalid interpolation format"):
		message += ` Write "$$" for a dollar sign.`
	}
	var path []string
	for _, found := range attributePath.FindAllStringSubmatch(message, -1) {
		switch {
		case found[3] != "":
			path = append(path, found[3])
		case path == nil && found[2] != "":
			path = []string{"services", found[2]}
		case path == nil:
			path = strings.Split(found[1], ".")
		}
	}
	for _, file := range r.files {
		message = strings.TrimPrefix(message, "validating "+file.path+": ")
	}
	return &Problem{Position: r.files.find(path...), Message: message}
}

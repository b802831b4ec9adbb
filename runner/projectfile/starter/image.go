package starter

import (
	"io/fs"
	"regexp"
	"strings"
)

// image is what a new Dockerfile and its .dockerignore say.
type image struct {
	stageSteps
	Version string // of the language
	User    string
	Command []string // starts the server
	Program string   // the main package of Go
	Public  string   // Apache's document root, or the directory of a built site
	// Fallback is the page that a site has for unknown paths. Without one, these get the status 404.
	Fallback string
	// HasFrontController says that Apache passes the requests for unknown paths to index.php.
	HasFrontController bool
	Assets             *assets // nil unless a stage of its own builds them
	Ignored            []string
	committed          []string // the files with variables that belong into the image
}

// stageSteps are the instructions of a stage. The sources are copied after the dependencies are installed, so a change of the
// sources keeps the layers with the dependencies.
type stageSteps struct {
	Tools   []string // run as root
	Install []string // copy the files that list the dependencies, and install those
	Steps   []string // follow the copying of the sources
}

// assets is the stage that builds the scripts and styles of an app in PHP.
type assets struct {
	stageSteps
	Output string // the directory that it fills
}

func run(commands ...string) string { return "RUN " + strings.Join(commands, " && ") }

func aptInstall(packages ...string) string {
	return "apt-get update && apt-get install --yes --no-install-recommends " + strings.Join(packages, " ")
}

// copyFirst returns the instructions that copy a file, and those of some other files and directories that exist. The
// other files end with "*", so that the build goes on if Git or .dockerignore leaves one out.
func (v *server) copyFirst(required string, others ...string) (instructions []string) {
	prefix := "COPY --chown=" + v.User + ":" + v.User + " "
	files := []string{required}
	for _, name := range others {
		if v.src.has(name) {
			files = append(files, name+"*")
		} else if v.src.is(name, fs.FileMode.IsDir) && !v.src.mentions(`(?m)^/?`+regexp.QuoteMeta(name)+`/?$`, ".gitignore", ".dockerignore") {
			instructions = append(instructions, prefix+name+" "+name)
		}
	}
	return append(instructions, prefix+strings.Join(files, " ")+" ./")
}

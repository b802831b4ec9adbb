// Command lifecycle is a stand-in for the creator and the launcher of Cloud Native Buildpacks, whichever
// it is called as. It follows the platform specification for an export to an OCI layout, without build
// plans, composite buildpacks and the metadata of layers.
package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/BurntSushi/toml"
)

const processFile = "/layers/processes.json"

var (
	_        = flag.Bool("no-color", false, "")
	app      = flag.String("app", "/workspace", "")
	layers   = flag.String("layers", "/layers", "")
	cache    = flag.String("cache-dir", "", "")
	platform = flag.String("platform", "/platform", "")
	order    = flag.String("order", "/cnb/order.toml", "")
	layout   = flag.Bool("layout", false, "")
	layouts  = flag.String("layout-dir", "", "")
	runImage = flag.String("run-image", "", "")
	previous = flag.String("previous-image", "", "")
	process  = flag.String("process-type", "", "")
)

type buildpack struct {
	ID, Version string
	Optional    bool
}

type object = map[string]any

func main() {
	if name := filepath.Base(os.Args[0]); name != "creator" {
		launch(name)
	}
	flag.Parse()
	if !slices.Contains([]string{"0.12", "0.13", "0.14", "0.15"}, os.Getenv("CNB_PLATFORM_API")) {
		os.Exit(11)
	}
	if !*layout || os.Getenv("CNB_EXPERIMENTAL_MODE") == "" {
		panic("there is no engine and no registry")
	}
	if _, err := os.Stat(layoutOf(*previous) + "/index.json"); err == nil {
		fmt.Println("Reusing layers from image")
	}
	group := detect()
	shell(`cp -a "$1"/. "$2"`, *cache, *layers)
	processes := map[string][]string{}
	for _, b := range group {
		if !b.run("build") {
			os.Exit(51)
		}
		var file struct {
			Processes []struct {
				Type    string
				Command []string
			}
		}
		_, _ = toml.DecodeFile(b.layers()+"/launch.toml", &file)
		for _, p := range file.Processes {
			processes[p.Type] = p.Command
		}
	}
	export(processes)
	shell(`cp -a "$1"/. "$2"`, *layers, *cache)
}

func detect() []buildpack {
	var file struct{ Order []struct{ Group []buildpack } }
	check(toml.DecodeFile(*order, &file))
	for _, g := range file.Order {
		complete := true
		passed := slices.DeleteFunc(g.Group, func(b buildpack) bool {
			failed := !b.run("detect")
			complete = complete && (!failed || b.Optional)
			return failed
		})
		if complete && len(passed) > 0 {
			return passed
		}
	}
	os.Exit(20)
	return nil
}

func (b buildpack) layers() string { return *layers + "/" + strings.ReplaceAll(b.ID, "/", "_") }

func (b buildpack) run(program string) bool {
	cmd := exec.Command(filepath.Join("/cnb/buildpacks", filepath.Base(b.layers()), b.Version, "bin", program))
	cmd.Dir, cmd.Stdout, cmd.Stderr = *app, os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), "CNB_LAYERS_DIR="+b.layers())
	for _, file := range check(os.ReadDir(*platform + "/env")) {
		cmd.Env = append(cmd.Env, file.Name()+"="+string(check(os.ReadFile(*platform+"/env/"+file.Name()))))
	}
	check(0, os.MkdirAll(b.layers(), 0o755))
	check(0, cmd.Start())
	return cmd.Wait() == nil
}

func export(processes map[string][]string) {
	check(0, os.WriteFile(processFile, check(json.Marshal(processes)), 0o644))
	types := slices.Sorted(maps.Keys(processes))
	layer := shell(`mkdir -p /tmp/root/cnb/lifecycle /tmp/root/cnb/process && cd /tmp/root && cp -a /workspace /layers . && cp -L /cnb/lifecycle/launcher cnb/lifecycle &&
		for type; do ln -s /cnb/lifecycle/launcher cnb/process/$type; done && tar -cf - cnb layers workspace`, types...)

	from, to := layoutOf(*runImage), layoutOf(flag.Arg(0))
	blob := func(descriptor any) object {
		return read(from + "/blobs/" + strings.Replace(descriptor.(object)["digest"].(string), ":", "/", 1))
	}
	manifest := blob(read(from + "/index.json")["manifests"].([]any)[0])
	config := blob(manifest["config"])
	added := write(to, layer)
	manifest["layers"] = append(manifest["layers"].([]any), added)
	rootfs, settings := config["rootfs"].(object), config["config"].(object)
	rootfs["diff_ids"], config["history"] = append(rootfs["diff_ids"].([]any), added["digest"]), append(config["history"].([]any), object{})
	settings["Entrypoint"], settings["Cmd"], settings["WorkingDir"] = []string{"/cnb/lifecycle/launcher"}, nil, *app
	if *process != "" {
		settings["Entrypoint"] = []string{"/cnb/process/" + *process}
	}
	var listed []object
	for _, name := range types {
		listed = append(listed, object{"type": name})
	}
	settings["Labels"] = object{"io.buildpacks.build.metadata": string(check(json.Marshal(object{"processes": listed})))}
	manifest["config"] = write(to, check(json.Marshal(config)))
	index := object{"schemaVersion": 2, "manifests": []object{write(to, check(json.Marshal(manifest)))}}
	check(0, os.WriteFile(to+"/index.json", check(json.Marshal(index)), 0o644))
}

func launch(name string) {
	var processes map[string][]string
	check(0, json.Unmarshal(check(os.ReadFile(processFile)), &processes))
	command, ok := processes[name]
	if !ok {
		command = os.Args[2:] // after "--"
	}
	check(0, syscall.Exec(check(exec.LookPath(command[0])), command, os.Environ()))
}

// layoutOf returns the path for an image with a registry and a tag.
func layoutOf(name string) string {
	i := strings.LastIndex(name, ":")
	return filepath.Join(*layouts, name[:i], name[i+1:])
}

func read(file string) (content object) {
	check(0, json.Unmarshal(check(os.ReadFile(file)), &content))
	return content
}

func write(layout string, content []byte) object {
	sum := fmt.Sprintf("%x", sha256.Sum256(content))
	check(0, os.MkdirAll(layout+"/blobs/sha256", 0o755))
	check(0, os.WriteFile(layout+"/blobs/sha256/"+sum, content, 0o644))
	return object{"digest": "sha256:" + sum, "size": len(content)}
}

func shell(script string, args ...string) []byte {
	var out bytes.Buffer
	cmd := exec.Command("sh", append([]string{"-c", script, "sh"}, args...)...)
	cmd.Stdout, cmd.Stderr = &out, os.Stderr
	check(0, cmd.Run())
	return out.Bytes()
}

func check[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

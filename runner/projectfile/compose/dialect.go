package compose

import (
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"
)

// dialect is what a template of Coolify or Dokploy says besides its Compose file. It is empty for other projects.
type dialect struct {
	// routes has the routes of the catalog's proxy, by service.
	routes map[string][]*route
	// files has the marked contents of the files that the catalog would write, by their absolute paths.
	files map[string]string
	// fileMode has the permissions of these files.
	fileMode uint32
	// finish changes the project that the library has loaded, as the catalog would. It may be nil.
	finish func(*types.Project)
	// warnings are found before there is a translator.
	warnings []Problem
}

// isNewTemplate reports whether the files are a template of a catalog, from which nothing has been deployed.
func (in *input) isNewTemplate() bool { return in.options.IsTemplate && in.dialect.finish != nil }

// document is a Compose file as plain data, in which aliases and merges are resolved.
type document = map[string]any

// readDialect finds out whether the main Compose file is a template. If so, it defines the template's variables, and
// gives the library a form of the file that has only what Docker Compose knows.
func (r *reader) readDialect(file *types.ConfigFile) (err error) {
	manifest := filepath.Join(filepath.Dir(file.Filename), DokployFile)
	_, statErr := os.Stat(manifest)
	text := string(file.Content)
	if statErr != nil && !coolifyHint.MatchString(text) && !r.options.IsTemplate {
		return nil
	}
	doc := decodeDocument(file.Content)
	if doc == nil {
		return nil // The library says what is wrong.
	}
	r.dialect.routes = map[string][]*route{}
	r.dialect.files = map[string]string{}
	uses := usesOf(text)
	if statErr == nil {
		err = r.readDokploy(manifest, doc, uses)
	}
	if err == nil && r.dialect.finish == nil {
		r.readCoolify(filepath.Dir(file.Filename), text, doc, uses)
	}
	if r.dialect.finish != nil {
		r.leaveToUser(uses)
		file.Config = doc
	}
	return err
}

// decodeDocument returns the only document of a file, or nil if the file has several or a mistake.
func decodeDocument(text []byte) document {
	var all sources
	if err := all.add("", text); err != nil || len(all) != 1 {
		return nil
	}
	mergeLists(all[0].root)
	var doc document
	if err := all[0].root.Decode(&doc); err != nil {
		return nil
	}
	return doc
}

// mergeLists accepts "<<: *list" for a list of texts, as the parser of Coolify does. The mapping becomes a list, in
// which its other entries are items such as NAME=value.
func mergeLists(node *yaml.Node) {
	for _, inner := range node.Content {
		mergeLists(inner)
	}
	if node.Kind != yaml.MappingNode || len(node.Content) < 2 || node.Content[0].Value != "<<" {
		return
	}
	merged := node.Content[1].Alias
	if merged == nil || merged.Kind != yaml.SequenceNode || len(merged.Content) == 0 ||
		merged.Content[0].Kind != yaml.ScalarNode {
		return
	}
	items := slices.Clone(merged.Content)
	for pair := range slices.Chunk(node.Content[2:], 2) {
		item := pair[0].Value + "=" + pair[1].Value
		items = append(items, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: item})
	}
	node.Kind, node.Tag, node.Content = yaml.SequenceNode, "!!seq", items
}

// servicesOf returns the names of a document's services in the order of the file, and the services by name.
func (r *reader) servicesOf(doc document) (names []string, services map[string]document) {
	services = map[string]document{}
	lines := map[string]int{}
	all, _ := doc["services"].(document)
	for name, value := range all {
		if service, isMapping := value.(document); isMapping {
			services[name] = service
			lines[name] = r.files.find("services", name).Line
		}
	}
	names = slices.Sorted(maps.Keys(services))
	slices.SortStableFunc(names, func(a, b string) int { return lines[a] - lines[b] })
	return names, services
}

// declareAtTop adds an entry without settings to a section of the top level, unless the section has it.
func declareAtTop(doc document, section, name string) {
	if doc[section] == nil {
		doc[section] = document{}
	}
	if entries, isMapping := doc[section].(document); isMapping && entries[name] == nil {
		entries[name] = document{}
	}
}

// joinDefaultNetwork adds a service to the network that all services of a template have in common.
func joinDefaultNetwork(config *types.ServiceConfig) {
	if _, joins := config.Networks["default"]; !joins && len(config.Networks) > 0 {
		config.Networks["default"] = nil
	}
}

// filesBelow returns the sorted paths of the template's files that are at a path or below it.
func (d *dialect) filesBelow(source string) (paths []string) {
	for name := range d.files {
		if name == source || strings.HasPrefix(name, source+string(filepath.Separator)) {
			paths = append(paths, name)
		}
	}
	slices.Sort(paths)
	return paths
}

// addTemplateFiles gives instances the files of the template that a bind has. It reports whether the bind is still
// needed, because it has no such files or is a directory that the service may write to.
func (s *service) addTemplateFiles(st *storage, v types.ServiceVolumeConfig, where []string) (needsBind bool) {
	paths := s.dialect.filesBelow(v.Source)
	for _, name := range paths {
		content := s.dialect.files[name]
		target := path.Join(v.Target, filepath.ToSlash(strings.TrimPrefix(name, v.Source)))
		if len(content) > maxDelivered {
			s.refuse(fmt.Sprintf("the template's file %s has more than %d KiB: mount a copy of it instead",
				target, maxDelivered>>10), where...)
		}
		st.files = slices.DeleteFunc(st.files, func(f file) bool { return f.path == target })
		st.files = append(st.files,
			file{at: s.at(where...), path: target, content: s.vars.heredoc(content), mode: s.dialect.fileMode})
	}
	if len(paths) > 0 && !v.ReadOnly {
		s.warn("the template's files at "+v.Target+" are written at each start, so the app's changes to them are lost",
			where...)
	}
	return len(paths) == 0 || (paths[0] != v.Source && !v.ReadOnly)
}

// unfitForHeredoc matches what needs an escape sequence that only quoted texts have, and the word that ends a heredoc.
// HCL accepts any white space of Unicode around that word, and would read the rest of the text as code.
var unfitForHeredoc = regexp.MustCompile(`[$%][$%]\{|[$%]\x00|EOT`)

// heredoc is like expression, but keeps the lines of a text if it can, so that people can edit them.
func (v *variables) heredoc(text string) string {
	isOdd := func(r rune) bool { return unicode.IsControl(r) && !strings.ContainsRune("\n\t"+mark, r) }
	if !strings.HasSuffix(text, "\n") || unfitForHeredoc.MatchString(text) || strings.ContainsFunc(text, isOdd) {
		return v.expression(text)
	}
	literals, references := v.split(text)
	preferURLs(literals, references)
	escaper := strings.NewReplacer("${", "$${", "%{", "%%{")
	var b strings.Builder
	for i, r := range references {
		b.WriteString(escaper.Replace(literals[i]) + "${" + v.expressionOf(r) + "}")
	}
	return "<<EOT\n" + b.String() + escaper.Replace(literals[len(references)]) + "EOT"
}

package snippet

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"waypoint/errs"
	"waypoint/internal/hclfile"
)

const (
	projectFileName = "waypoint.hcl"
	// maxTokens is the limit that runners have for a project file.
	maxTokens = 64 << 10
	// maxAligned is the size in bytes to which formatting may let a file grow.
	maxAligned = 8 << 20
)

// project edits a waypoint.hcl.
type project struct {
	*File
	root *hclsyntax.Body
}

func openProject(f *File) error {
	p := &project{File: f}
	if err := p.parse(); err != nil {
		return err
	}
	f.format = p
	f.Engines = []string{Postgres, Redis}
	for _, block := range p.root.Blocks {
		if block.Type == "app" && len(block.Labels) == 1 {
			f.Apps = append(f.Apps, block.Labels[0])
		}
	}
	return nil
}

func (p *project) parse() error {
	file, diags := hclfile.Parse([]byte(p.Text), projectFileName, maxTokens)
	if diags.HasErrors() {
		return errMistake(hclfile.MistakesOf(diags, projectFileName, ""))
	}
	p.root = file.Body.(*hclsyntax.Body)
	return nil
}

// finish indents what was added.
func (p *project) finish() error {
	lines, longest := 0, 0
	for line := range strings.Lines(p.Text) {
		lines++
		longest = max(longest, len(line))
	}
	// Aligning may pad every line to the length of the longest one. The file means the same without that.
	if lines*longest <= maxAligned {
		p.Text = string(hclwrite.Format([]byte(p.Text)))
	}
	return p.parse()
}

func (p *project) addDatabase(_, name, engine string) error {
	if findBlock(p.root, "database", name) != nil {
		return errTaken("a database", name)
	}
	version := map[string]string{Postgres: "17", Redis: "7"}[engine]
	p.insert(len(p.Text), fmt.Sprintf("\ndatabase %q {\n  use %q {\n    version = %q\n  }\n}\n", name, engine, version))
	return p.finish()
}

func (p *project) addVolume(app, name, dir string) error {
	var use *hclsyntax.Block
	if deploy := findBlock(findBlock(p.root, "app", app).Body, "deploy"); deploy != nil {
		use = findBlock(deploy.Body, "use", "docker")
	}
	if use == nil {
		return errs.New(errs.Conflict,
			`app %s cannot have a volume, because its deploy block does not use "docker"`, app)
	}
	mount := quoteHCL(name + ":" + dir)
	attribute := use.Body.Attributes["volumes"]
	if attribute == nil {
		p.addToBlock(use, "volumes = ["+mount+"]")
		return p.finish()
	}
	list, isList := attribute.Expr.(*hclsyntax.TupleConsExpr)
	if !isList {
		return errs.New(errs.Conflict, "the volumes of app %s are computed: add %s to them by hand", app, mount)
	}
	if len(list.Exprs) > 0 {
		mount += ", "
	}
	p.insert(list.OpenRange.End.Byte, mount)
	return p.finish()
}

func (p *project) addSchedule(app, name, times, zone, command string) error {
	block := findBlock(p.root, "app", app)
	if findBlock(block.Body, "schedule", name) != nil {
		return errTaken("a schedule", name)
	}
	const text = `schedule %q {
  cron      = %s
  time_zone = %s
  command   = ["sh", "-c", %s]
}`
	p.addToBlock(block, fmt.Sprintf(text, name, quoteHCL(times), quoteHCL(zone), quoteHCL(command)))
	return p.finish()
}

// addToBlock adds lines at the end of a block. A block that has only one line is spread over several.
func (p *project) addToBlock(block *hclsyntax.Block, lines string) {
	opened, closed := block.OpenBraceRange.End.Byte, block.CloseBraceRange.Start.Byte
	body := strings.TrimRight(p.Text[opened:closed], " \t")
	if !strings.HasSuffix(body, "\n") {
		lines = "\n" + lines
	}
	p.insert(closed, lines+"\n")
	if body != "" && block.OpenBraceRange.Start.Line == block.CloseBraceRange.Start.Line {
		p.Text = p.Text[:opened] + "\n" + p.Text[opened:]
	}
}

// findBlock returns the first block with a type and labels, or nil.
func findBlock(body *hclsyntax.Body, kind string, labels ...string) *hclsyntax.Block {
	for _, block := range body.Blocks {
		if block.Type == kind && slices.Equal(block.Labels, labels) {
			return block
		}
	}
	return nil
}

// quoteHCL returns a string in which nothing is evaluated.
func quoteHCL(text string) string {
	return string(hclwrite.TokensForValue(cty.StringVal(text)).Bytes())
}

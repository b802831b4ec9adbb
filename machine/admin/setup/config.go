package setup

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"

	"waypoint/examples"
	"waypoint/internal/hclfile"
)

const (
	defaultDataDir = "/var/lib/waypoint"
	// configHeading stands above the settings that were added to a file. It also tells a server that this package has
	// set up from one that was set up by hand.
	configHeading = `# Added by "waypoint machine init" or "waypoint machine add".`
	// maxConfigTokens is far more than a configuration file has.
	maxConfigTokens = 100_000
)

// config is the configuration file of a server or a runner.
type config struct {
	text       string
	values     map[string]string // of the settings that are strings, numbers or booleans
	attributes hclsyntax.Attributes
}

// setting is a line of a configuration file. Its value is a string or a bool.
type setting struct {
	name  string
	value any
}

// shipped returns a file of examples/systemd.
func shipped(name string) string {
	data, _ := examples.Systemd.ReadFile("systemd/" + name) // Tests show that the files exist.
	return string(data)
}

// parseConfig reads the lines of a file. Without lines, it reads the shipped file of the same name.
func parseConfig(file string, lines []string) (*config, error) {
	c := &config{text: strings.Join(lines, "\n") + "\n", values: map[string]string{}}
	if len(lines) == 0 {
		c.text = shipped(path.Base(file))
	}
	c.text = strings.TrimPrefix(c.text, "\uFEFF")
	parsed, diagnostics := hclfile.Parse([]byte(c.text), file, maxConfigTokens)
	if diagnostics.HasErrors() {
		return nil, diagnostics
	}
	c.attributes = parsed.Body.(*hclsyntax.Body).Attributes
	for name, attribute := range c.attributes {
		value, _ := attribute.Expr.Value(nil) // The server or runner reports an invalid value when it starts.
		value, err := convert.Convert(value, cty.String)
		if err == nil && value.IsKnown() && !value.IsNull() {
			c.values[name] = value.AsString()
		}
	}
	return c, nil
}

// generated reports whether an earlier run has added settings to the file.
func (c *config) generated() bool { return strings.Contains(c.text, configHeading) }

// edit returns the text without the settings in remove, and with those in add that it then lacks.
func (c *config) edit(remove []string, add []setting) string {
	var removed []*hclsyntax.Attribute
	for name, attribute := range c.attributes {
		if slices.Contains(remove, name) {
			removed = append(removed, attribute)
		}
	}
	// Cutting from the end keeps the earlier positions valid.
	slices.SortFunc(removed, func(a, b *hclsyntax.Attribute) int {
		return b.SrcRange.Start.Byte - a.SrcRange.Start.Byte
	})
	text := c.text
	for _, attribute := range removed {
		before, after := text[:attribute.SrcRange.Start.Byte], text[attribute.SrcRange.End.Byte:]
		if before == "" || strings.HasSuffix(before, "\n") {
			after = strings.TrimPrefix(after, "\n")
		}
		text = before + after
	}
	var added strings.Builder
	for _, s := range add {
		if c.attributes[s.name] == nil || slices.Contains(remove, s.name) {
			fmt.Fprintf(&added, "%s = %s\n", s.name, literal(s.value))
		}
	}
	if added.Len() > 0 && !c.generated() {
		text += "\n" + configHeading + "\n"
	}
	return text + added.String()
}

// replace is edit for a server that exists. An adopted one must not pass for one that this package has set up.
func (c *config) replace(remove []string, add []setting) string {
	text := c.edit(remove, add)
	if !c.generated() {
		text = strings.Replace(text, configHeading+"\n", "", 1)
	}
	return text
}

func literal(value any) string {
	text, isText := value.(string)
	if !isText {
		return fmt.Sprint(value)
	}
	return strings.NewReplacer("${", "$${", "%{", "%%{").Replace(strconv.Quote(text))
}

package projectfile

import (
	"slices"
	"strconv"

	"github.com/hashicorp/hcl/v2"

	"waypoint/internal/hclfile"
	"waypoint/internal/logins"
)

// Withheld describes the stored values that a job does not get. Whoever can read the repository knows its defaults and
// its .env files, so these must not take the place of a secret.
type Withheld struct {
	Names []string
	// AllSecret counts each of them as a secret, whatever its name, unless its variable has "sensitive = false".
	AllSecret bool
}

// without leaves out the variables that have one of these values.
func (w Withheld) without(values map[string]string) Withheld {
	w.Names = slices.DeleteFunc(slices.Clone(w.Names), func(name string) bool {
		_, hasValue := values[name]
		return hasValue
	})
	return w
}

// checkWithheld reports the withheld secrets that would fall back to a default, to a .env file or to an empty text.
func (l *loader) checkWithheld(blocks []variableBlock, given map[string]string) (diags hcl.Diagnostics) {
	withheld := l.options.Withheld
	if l.translation == nil { // A translation gives all of its variables values, so readCompose does this step.
		withheld = withheld.without(given)
	}
	for _, name := range withheld.Names {
		block := blockNamed(blocks, name)
		if !l.fallsBack(name, block) {
			continue
		}
		isSecret := withheld.AllSecret || logins.IsSecret(name, "")
		if block != nil && block.Sensitive != nil {
			isSecret = *block.Sensitive
		}
		if !isSecret {
			continue
		}
		at := hcl.Range{Filename: l.project.Path, Start: hcl.InitialPos}
		if block != nil {
			at = block.Range
		}
		remedy := PreviewRemedy(name)
		if l.options.PreviewRoot == "" {
			remedy = "give it a value with -var " + name + "=..."
		}
		diags = append(diags, hclfile.Invalid(at, "Missing value", "This job does not get the stored value of variable "+
			strconv.Quote(name)+", and a default cannot stand in for a secret: "+remedy+"."))
	}
	return diags
}

// fallsBack reports whether a variable that is given no value gets one from the repository. Its block may be nil.
func (l *loader) fallsBack(name string, block *variableBlock) bool {
	if block == nil {
		return l.translation != nil && slices.Contains(l.translation.Used, name)
	}
	if _, isInEnviron := lookupEnv(l.options.Environ, block.Env); isInEnviron {
		return false
	}
	if block.isProvided() {
		text, _, _ := l.fromEnvFile(*block) // An unreadable file has been reported.
		return text != ""
	}
	return block.Default != nil || block.EnvFile != ""
}

package confine

import (
	"encoding/json"
	"fmt"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// Steady returns a body that refuses to change between two calls with the same objects, if the app's job is confined.
// Allowances and the owners of volumes are checked in the plan of a deployment, and the platform decodes its body again
// afterward. An expression can tell these calls apart, for example by the templates that it has rendered.
func Steady(app plugin.App, body plugin.Body) plugin.Body {
	if len(app.Forbidden) == 0 {
		return body
	}
	return steadyBody{Body: body, results: map[string]string{}}
}

// steadyBody is not safe for concurrent use.
type steadyBody struct {
	plugin.Body
	results map[string]string // as JSON, by the arguments of Decode
}

func (b steadyBody) Decode(target any, objects map[string]map[string]string) error {
	if err := b.Body.Decode(target, objects); err != nil {
		return err
	}
	result, err := json.Marshal(target)
	if err != nil {
		return errs.New(errs.Internal, "compare the deploy block with its plan: %w", err)
	}
	key := fmt.Sprintf("%T %q", target, objects)
	if earlier, found := b.results[key]; found && earlier != string(result) {
		return errs.New(errs.PermissionDenied, "the values of the deploy block have changed since they were checked: "+
			"do not let them depend on files that change during the deployment")
	}
	b.results[key] = string(result)
	return nil
}

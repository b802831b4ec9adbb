package command

import (
	"context"
	"fmt"
	"io"
	"strings"

	"waypoint/command/oldhost"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/amount"
)

// importPlan is the result of "import -plan".
type importPlan struct {
	Project string         `json:"project"`
	Items   []oldhost.Item `json:"items"`
}

// readPlan reads the old site, and changes nothing.
func (i *importer) readPlan(ctx context.Context) (err error) {
	ctx, stop := i.env.Interruptible(ctx, jobSignals()...)
	defer stop()
	i.notef("Reading %s.", i.dir.Source)
	i.dir.Choices.Add(i.choices)
	i.plan, err = i.site.Plan(ctx, i.dir)
	if err != nil {
		return interruptedOr(ctx, err)
	}
	return i.plan.CheckChoices(i.choices)
}

// showPlan prints the plan as the command's result.
func (i *importer) showPlan(ctx context.Context) error {
	if err := i.readPlan(ctx); err != nil {
		return err
	}
	if i.conn.JSON {
		return output.Value(i.env.Stdout, importPlan{Project: i.dir.Project, Items: i.plan.Items})
	}
	writePlan(i.env.Stdout, i.plan)
	return nil
}

// beginWithPlan prints the plan before a copy. For the last copy, no item may be open.
func (i *importer) beginWithPlan(ctx context.Context, finish bool) error {
	if err := i.readPlan(ctx); err != nil {
		return err
	}
	writePlan(i.env.Stderr, i.plan)
	if open := i.plan.OpenItems(); finish && len(open) > 0 {
		return errs.New(errs.Conflict, "the site cannot move while items are open: %s; "+
			"do what the plan says, or add -leave=ITEM", strings.Join(open, ", "))
	}
	return nil
}

func writePlan(w io.Writer, plan *oldhost.Plan) {
	const indent, width = "       ", 100
	w = output.Escaping(w)
	for _, item := range plan.Items {
		title := fmt.Sprintf("%-*s%s", len(indent), item.State, item.ID)
		if item.Bytes > 0 {
			title += " (" + amount.Bytes(uint64(item.Bytes)) + ")"
		}
		if line := title + ": " + item.Detail; len(line) <= width {
			fmt.Fprintln(w, line)
		} else {
			fmt.Fprintf(w, "%s:\n%s", title, output.Wrap(item.Detail, indent+"  ", width))
		}
	}
	if open := plan.OpenItems(); len(open) > 0 {
		fmt.Fprintf(w, "Decide on the open items before -finish. To leave one behind, add a flag such as -leave=%s\n", open[0])
	}
}

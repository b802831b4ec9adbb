package machine

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/agent/edge/zone"
	"waypoint/api/bucketpb"
	"waypoint/api/hostnamepb"
	"waypoint/command/cli"
	"waypoint/command/machine/restore"
	"waypoint/command/output"
	"waypoint/internal/backup"
	"waypoint/machine/admin/setup"
)

// describeRestore adds the steps and notes of a restore to a plan.
func describeRestore(plan *setup.Plan, r *bucketpb.Restore) {
	plan.Steps = append(plan.Steps,
		fmt.Sprintf("restore the state of %s, from its backup %s", withAge(r.GetStateAt()), r.GetManifestId()))
	if r.GetUnsigned() {
		plan.Notes = append(plan.Notes, "This state is unsigned, as all of release 0.4 are. "+
			"Anybody with the store's key and a token of the lost cluster could have written it.")
	}
	for _, site := range r.GetSites() {
		if site.GetProblem() != "" {
			plan.Notes = append(plan.Notes, fmt.Sprintf("%s stays down, because %s.", site.Name(), site.GetProblem()))
			continue
		}
		step := fmt.Sprintf("restore %s from %s", site.Name(), withAge(site.GetTakenAt()))
		if site.GetHasJournal() {
			step += ", and its later changes from the journal"
		}
		plan.Steps = append(plan.Steps, step)
		if len(site.GetLeftOut()) > 0 {
			plan.Notes = append(plan.Notes, leftOutText(site.Name(), site.GetLeftOut()))
		}
	}
}

func withAge(t *timestamppb.Timestamp) string {
	return fmt.Sprintf("%s UTC (%s)", t.AsTime().Format(time.DateTime), output.Ago(time.Now(), t))
}

func leftOutText(site string, parts []string) string {
	return fmt.Sprintf("Not in the backup of %s: %s.", site, strings.Join(parts, "; "))
}

// restoreOutput is the outcome of "machine init -restore", and its output with -json.
type restoreOutput struct {
	setupOutput
	Trial bool            `json:"trial"`
	Sites []*restore.Site `json:"sites"`
}

// addDomains adds the records of the sites' own domains. No record may lead visitors to a trial.
func (r *restoreOutput) addDomains(ctx context.Context, conn grpc.ClientConnInterface, result *setup.Result) error {
	if r.Trial {
		r.DNSRecords = []dnsRecord{}
		return nil
	}
	list, err := hostnamepb.NewHostnameServiceClient(conn).ListHostnames(ctx, &hostnamepb.ListHostnamesRequest{})
	if err != nil {
		return fmt.Errorf("list the hostnames: %w", err)
	}
	var domains []string
	for _, h := range list.GetHostnames() {
		isInZone := strings.HasSuffix("."+h.GetName(), "."+result.URLs.GetDomain())
		if strings.Contains(h.GetName(), ".") && !isInZone {
			domains = append(domains, h.GetName())
		}
	}
	slices.Sort(domains)
	for _, domain := range slices.Compact(domains) {
		r.DNSRecords = append(r.DNSRecords, addressRecords(domain, zone.PublicAddrs(result.Nodes...))...)
	}
	return nil
}

func (r *restoreOutput) has(state string) bool {
	return slices.ContainsFunc(r.Sites, func(s *restore.Site) bool { return s.State == state })
}

// print prints the outcome, and returns an exit code unless all sites are back.
func (r *restoreOutput) print(env *cli.Env, result *setup.Result, asJSON bool) error {
	if !asJSON {
		r.show(output.Escaping(env.Stdout), result)
	} else if err := output.Value(env.Stdout, r); err != nil {
		return err
	}
	switch {
	case r.has(restore.Failed):
		return cli.ExitCode(1)
	case r.has(restore.Omitted):
		return cli.ExitCode(cli.ExitTodo)
	}
	return nil
}

func (r *restoreOutput) show(w io.Writer, result *setup.Result) {
	paragraph := func(format string, args ...any) {
		fmt.Fprint(w, "\n"+output.Wrap(fmt.Sprintf(format, args...), "", noteWidth))
	}
	paragraph("Logged in as an admin, with the context %q.", r.Context)
	r.showSites(w)
	switch {
	case r.has(restore.Failed):
		paragraph("Some sites are not back. The same command tries them again, and leaves the others as they are.")
	case r.has(restore.Omitted):
		paragraph("The cluster runs, but not all sites are back.")
	case slices.ContainsFunc(r.Sites, func(s *restore.Site) bool { return len(s.LeftOut) > 0 }):
		paragraph("Ready: all sites are back, without what their backups lack.")
	default:
		paragraph("Ready: all sites are back.")
	}
	if !r.Reachable {
		paragraph(unreachableWarning, strings.Join(r.Addrs, ", "))
	}
	if addrs := zone.PublicAddrs(result.Nodes...); r.Trial && len(addrs) > 0 {
		paragraph(`This is a trial: change no DNS records. Visit a site with "curl --resolve HOST:443:%s https://HOST/", `+
			`and give commands -context=%s. Erase the machines afterward, because they have all secrets.`, addrs[0], r.Context)
	}
	if len(r.DNSRecords) > 0 {
		paragraph(`Replace the old machines' records at your DNS provider by these, and check them with ` +
			`"waypoint operator url check". A CNAME record that leads into the cluster's domain can stay.`)
		showRecords(w, r.DNSRecords)
	}
}

func (r *restoreOutput) showSites(w io.Writer) {
	table := output.NewTable("PROJECT", "WORKSPACE", "STATE", "DATA FROM")
	var notes []string
	for _, site := range r.Sites {
		data := "-"
		if !site.DataAt.IsZero() {
			data = withAge(timestamppb.New(site.DataAt))
		}
		table.Row(site.Project, site.Workspace, site.State, data)
		name := site.Project + "/" + site.Workspace
		if site.JournalLimit != "" {
			notes = append(notes, "The data of "+name+" ends at the last good point of its journal: "+site.JournalLimit+".")
		}
		if len(site.Inexact) > 0 {
			notes = append(notes, inexactText(site))
		}
		if site.NewestChanges {
			notes = append(notes, "The databases of "+name+" also have all later changes that were saved.")
		}
		if site.ForLaterRows != "" {
			notes = append(notes, "Later rows of "+name+" are left out, so that they match the files. "+
				"To get those that the bucket has, run before anybody writes: "+site.ForLaterRows)
		}
		if site.Problem != "" {
			notes = append(notes, name+": "+site.Problem)
		}
		if len(site.LeftOut) > 0 {
			notes = append(notes, leftOutText(name, site.LeftOut))
		}
	}
	if table.Len() > 0 {
		fmt.Fprintln(w)
		_ = table.Write(w) // The other lines ignore errors too.
	}
	for _, note := range notes {
		fmt.Fprintln(w, "\n"+note)
	}
}

// inexactText says that a site's point is not of one instant, and how to get the last one that is.
func inexactText(site *restore.Site) string {
	text := fmt.Sprintf("The point of %s/%s is not exact: %s.", site.Project, site.Workspace, strings.Join(site.Inexact, "; "))
	if site.ExactAt.IsZero() {
		return text
	}
	return fmt.Sprintf("%s For the last exact one, run: waypoint restore -project=%s -workspace=%s -at=%s",
		text, site.Project, site.Workspace, backup.TimeFlag(site.ExactAt))
}

package ui

import (
	"cmp"
	"slices"
	"time"

	"waypoint/api/authpb"
	"waypoint/api/hostnamepb"
	"waypoint/errs"
)

// domainCertificates returns the certificates and the failed orders for the UI's name and for the whole domain.
func domainCertificates(v *view, settings *hostnamepb.Settings) ([]*hostnamepb.Certificate, error) {
	answer, err := hostnamepb.NewHostnameServiceClient(v.conn).ListCertificates(v.ctx, &hostnamepb.ListCertificatesRequest{})
	isOther := func(c *hostnamepb.Certificate) bool {
		return !slices.Contains(c.GetNames(), settings.UIHost()) && !slices.Contains(c.GetNames(), "*."+settings.GetDomain())
	}
	return slices.DeleteFunc(answer.GetCertificates(), isOther), err
}

func loadHTTPSStep(v *view, settings *hostnamepb.Settings, isInDNS bool) (guideStep, error) {
	certificates, err := domainCertificates(v, settings)
	if err != nil {
		return guideStep{}, err
	}
	step := httpsStep(settings, certificates, v.now)
	// The view's own answer is as old as the page.
	user, err := authpb.NewAuthClient(v.conn).WhoAmI(v.ctx, &authpb.WhoAmIRequest{})
	if step.Done && isInDNS && user.GetUiUrl() != "https://"+v.Host {
		step.MoveTo = user.GetUiUrl()
	}
	return step, err
}

func httpsStep(settings *hostnamepb.Settings, certificates []*hostnamepb.Certificate, now time.Time) guideStep {
	step := guideStep{ID: "https", Title: "HTTPS"}
	valid := slices.IndexFunc(certificates, func(c *hostnamepb.Certificate) bool { return c.GetNotAfter().AsTime().After(now) })
	failed := slices.IndexFunc(certificates, func(c *hostnamepb.Certificate) bool { return c.GetFailures() > 0 })
	switch {
	case !settings.HasDomain():
		step.Text = "Set the domain first."
	case valid >= 0:
		step.Done = true
		step.Text = "The certificate for " + certificates[valid].GetName() + " is valid until " + inUTC(certificates[valid].GetNotAfter()) + "."
	case settings.GetAcmeDirectory() == "":
		step.Text = "The cluster can get and renew free certificates for your sites and for this UI."
		step.Links = []pageLink{{"Turn on HTTPS", "/start/https"}}
	case failed >= 0:
		order := certificates[failed]
		step.Text = "The DNS records must exist, and ports 80 and 443 must be open. The next attempt is at " + inUTC(order.GetRetryAt()) + "."
		step.Problem = "No certificate was issued for " + order.GetName() + ": " + order.GetError()
		step.Links = []pageLink{{"Try again now", "/start/https"}}
	case settings.GetUiOff():
		step.Text = "Each site gets its certificate when it is deployed."
	default:
		step.Text = "The cluster is ordering a certificate. That usually takes less than a minute."
	}
	return step
}

func httpsDialog(v *view) (*dialog, error) {
	settings, err := urlSettings(v)
	if err != nil {
		return nil, err
	}
	email := entered(v, "email", settings.GetAcmeEmail())
	directory := cmp.Or(entered(v, "directory", settings.GetAcmeDirectory()), hostnamepb.LetsEncrypt)
	d := &dialog{
		Title: "Turn on HTTPS", Button: "Agree and order", Back: backToGuide(),
		Effects: []string{"The cluster orders certificates from this certificate authority, and you agree to its terms of service. " +
			"The names in certificates become public."},
		Fields: []dialogField{
			{Name: "email", Label: "Email address", Value: email, Hint: "It is optional, and only for messages from the authority."},
			{Name: "directory", Label: "ACME server", Value: directory, Hint: "The default is Let's Encrypt."},
		},
	}
	d.run = func() (string, error) {
		if err := changeURLSettings(v, &hostnamepb.Settings{AcmeDirectory: &directory, AcmeEmail: &email}); err != nil {
			return "", err
		}
		return d.Back.Path, retryOrders(v, settings)
	}
	return d, nil
}

// retryOrders deletes the records of first orders that have failed, so that the leader orders again at once.
func retryOrders(v *view, settings *hostnamepb.Settings) error {
	certificates, err := domainCertificates(v, settings)
	if err != nil {
		return err
	}
	api := hostnamepb.NewHostnameServiceClient(v.changes())
	for _, c := range certificates {
		if c.GetNotAfter() != nil {
			continue
		}
		_, err := api.DeleteCertificate(v.ctx, &hostnamepb.DeleteCertificateRequest{Name: c.GetName()})
		if err != nil && !errs.Is(err, errs.NotFound) {
			return err
		}
	}
	return nil
}

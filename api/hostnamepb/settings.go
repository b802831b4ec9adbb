package hostnamepb

const (
	// UILabel is the name of the web UI in the cluster's domain. No release has given it to an app.
	UILabel = "waypoint"
	// LetsEncrypt is the ACME directory of Let's Encrypt.
	LetsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"
)

// HasDomain reports whether apps get names that other machines can find.
func (s *Settings) HasDomain() bool {
	return !s.GetOff() && s.GetDomain() != "" && s.GetDomain() != "localhost"
}

// UIHost returns the host of the web UI in the cluster's domain, or "" if the UI has none.
func (s *Settings) UIHost() string {
	if !s.HasDomain() || s.GetUiOff() {
		return ""
	}
	return UILabel + "." + s.GetDomain()
}

package sso

import (
	"net/url"
	"strings"

	"waypoint/errs"
)

// AuthorizationCode returns the code in the query with which a browser has come back, or the provider's refusal as an
// error of kind PermissionDenied. Check the query's state first: anybody can make a link with any text.
func AuthorizationCode(query url.Values) (string, error) {
	if refusal := query.Get("error"); refusal != "" {
		text := strings.TrimSpace(refusal + " " + query.Get("error_description"))
		return "", errs.New(errs.PermissionDenied, "the provider has refused the login: %s", printable(text, 300))
	}
	return query.Get("code"), nil
}

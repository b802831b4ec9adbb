package token

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/authpb"
)

// LinkLifetime is how long a link from LoginLink works.
const LinkLifetime = time.Hour

// LoginLink returns a link that logs one browser in to the web UI at a URL, with the caller's rights.
func LoginLink(ctx context.Context, client authpb.AuthClient, uiURL string) (string, error) {
	made, err := Create(ctx, client, &authpb.CreateTokenRequest{
		Kind:        authpb.TokenKind_TOKEN_KIND_USER,
		Session:     true,
		Link:        true,
		Description: "link to the web UI",
		Lifetime:    durationpb.New(LinkLifetime),
	})
	if err != nil {
		return "", fmt.Errorf("make a link to the web UI: %w", err)
	}
	return strings.TrimSuffix(uiURL, "/") + "/login?link=" + url.QueryEscape(made.GetText()), nil
}

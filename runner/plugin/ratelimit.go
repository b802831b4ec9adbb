package plugin

import (
	"cmp"
	"context"
	"regexp"
)

// RateLimitRemedy says what to do when a registry answers with the status 429.
const RateLimitRemedy = `try again later, or log in to the registry (in the project file, or with "docker login" as ` +
	`the runner's user), or for Docker Hub set "registry-mirrors" in each machine's /etc/docker/daemon.json`

// rateLimit matches the words in which Docker's two image stores and BuildKit report that status. A mere "429" is not
// enough, because a step of a build may have got it from another server.
var rateLimit = regexp.MustCompile(`toomanyrequests|pull rate limit|error parsing HTTP 429|` +
	`(unexpected|unexpected HTTP|failed with) status.*429 Too Many|` +
	`error from registry: (?i:.*(too many requests|rate exceeded|rate limit))`)

// RateLimitHint returns the end of a message about a failure whose text shows a registry's rate limit, or else "".
func RateLimitHint(failure string) string {
	if !rateLimit.MatchString(failure) {
		return ""
	}
	return "; the registry's rate limit is reached: " + RateLimitRemedy
}

// PullHint is RateLimitHint or else LoginsHint. Docker Hub's text about its limit also sounds like a missing login.
func PullHint(ctx context.Context, failure string) string {
	return cmp.Or(RateLimitHint(failure), LoginsHint(ctx, failure))
}

package state

import (
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/internal/access"
)

// maxCreators is how many creators of creators QuotaOwner follows.
const maxCreators = 16

// QuotaOwner returns whose quota a call or a command counts against, given its token ID. Creating more tokens or
// jobs must not get a user more of everything. So a job counts as the token that submitted it, or as its project
// if no token did, and a token counts as the token that created it, unless an administrator created it.
func (tx *Tx) QuotaOwner(tokenID string) string {
	if attempt := commandpb.JobOf(tokenID); attempt != nil {
		job := tx.Job(attempt.GetJobId())
		tokenID = job.GetCreatedBy()
		if tokenID == "" {
			return "project:" + job.GetSpec().GetProject()
		}
	}
	for range maxCreators {
		token := tx.Token(tokenID)
		creator := tx.Token(token.GetCreatedBy())
		issuedByAdmin := creator != nil && administers(creator) && !token.GetSession()
		if token.GetKind() != authpb.TokenKind_TOKEN_KIND_USER || creator == nil || issuedByAdmin {
			return tokenID
		}
		tokenID = creator.GetId()
	}
	return "others" // Nobody needs such a long chain of tokens, so all such tokens share one quota.
}

// administers reports whether a token belongs to an administrator of the whole cluster.
func administers(token *authpb.Token) bool {
	return access.RoleOf(token) == authpb.Role_ROLE_ADMIN && len(token.GetProjects()) == 0
}

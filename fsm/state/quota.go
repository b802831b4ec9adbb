package state

import (
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/internal/access"
)

// maxCreators bounds how far QuotaOwner looks back.
const maxCreators = 16

// QuotaOwner returns whose limits hold for the holder of a token, given the token ID of a call or a command. More tokens or
// jobs must not mean more of everything: a job counts as the token that submitted it, or as its project if nobody did,
// and a token as the one that created it, unless that is an administrator's.
func (tx *Tx) QuotaOwner(tokenID string) string {
	if attempt := commandpb.JobOf(tokenID); attempt != nil {
		job := tx.Job(attempt.GetJobId())
		if tokenID = job.GetCreatedBy(); tokenID == "" {
			return "project:" + job.GetSpec().GetProject()
		}
	}
	for range maxCreators {
		token := tx.Token(tokenID)
		creator := tx.Token(token.GetCreatedBy())
		if token.GetKind() != authpb.TokenKind_TOKEN_KIND_USER || creator == nil || administers(creator) && !token.GetSession() {
			return tokenID
		}
		tokenID = creator.GetId()
	}
	return "others" // nobody needs so many generations: they share one quota
}

// administers reports whether a token is that of an administrator of the whole cluster.
func administers(token *authpb.Token) bool {
	return access.RoleOf(token) == authpb.Role_ROLE_ADMIN && len(token.GetProjects()) == 0
}

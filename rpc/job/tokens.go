package job

import (
	"fmt"
	"strings"

	"waypoint/api/jobpb"
	"waypoint/fsm/state"
	"waypoint/internal/token"
)

// The output of a job can contain tokens. The platform "external" prints the token of a deployment, which can read
// all values of the app. So only callers who may read those values get the tokens.

// tokenFilter masks the tokens in the output of an attempt for one caller. It is needed for output that is not masked
// in the state: the output of running jobs, and output that was stored before node version 5.
type tokenFilter struct {
	masker token.Masker
	from   uint64 // offset of the first byte that the caller wants
}

// start returns the offset at which to read. It is earlier than the caller's offset, which may lie within a token.
func (f *tokenFilter) start() uint64 { return f.from - min(f.from, uint64(token.MaxLength)) }

// pass returns what the caller gets of the next chunk, which may be nothing. gap means that bytes are missing
// before the chunk.
func (f *tokenFilter) pass(c chunk, gap bool) chunk {
	if gap {
		f.masker.Skip()
	}
	masked := f.masker.Mask(c.data)
	toSkip := f.from - min(f.from, c.offset)
	unwanted := min(uint64(len(masked)), toSkip)
	return chunk{attempt: c.attempt, offset: c.offset + unwanted, data: masked[unwanted:]}
}

// withTokens returns the text of a stored output with the tokens that were masked in it.
func (s *Service) withTokens(text []byte, stored *jobpb.Output) ([]byte, error) {
	if len(stored.GetSealedTokens()) == 0 {
		return text, nil
	}
	tokens, err := s.cfg.Sealer.Open(stored.GetSealedTokens(), state.JobOutputAAD(stored.GetJobId()))
	if err != nil {
		return nil, fmt.Errorf("decrypt the tokens in the output of job %s: %w", stored.GetJobId(), err)
	}
	return []byte(token.Unmask(string(text), strings.Fields(string(tokens)))), nil
}

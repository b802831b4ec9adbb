package projectfile

import (
	"errors"
	"fmt"
	"slices"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"waypoint/internal/textfile"
)

// Limits of what is parsed. The parser is recursive: deep nesting takes much memory, and a process
// cannot recover from a stack overflow.
const (
	maxTokens  = 16 << 10 // names, values and symbols
	maxNesting = 256      // of brackets, templates and signs
)

// parseFile parses a file that has at most so many names, values and symbols.
func parseFile(src []byte, path string, limit int) (*hcl.File, hcl.Diagnostics) {
	tokens, _ := hclsyntax.LexConfig(src, path, hcl.InitialPos) // the parser reports its errors too
	if diags := checkEncoding(tokens, src, path); diags.HasErrors() {
		return nil, diags
	}
	if at, problem := tooComplex(tokens, limit); problem != "" {
		return nil, hcl.Diagnostics{invalid(at, "The file is too complex", "It "+problem+"; split or simplify it.")}
	}
	return hclsyntax.ParseConfig(src, path, hcl.InitialPos)
}

// checkEncoding refuses what is not UTF-8, except in comments, and names spaces that only look like one.
func checkEncoding(tokens hclsyntax.Tokens, src []byte, path string) hcl.Diagnostics {
	for _, token := range tokens {
		if r, _ := utf8.DecodeRune(token.Bytes); token.Type == hclsyntax.TokenInvalid && unicode.In(r, unicode.Zs, unicode.Cf) {
			return hcl.Diagnostics{invalid(token.Range, "Invisible character",
				fmt.Sprintf("%U may come from a web page or a word processor: delete it, or type a space instead.", r))}
		}
	}
	if utf8.Valid(src) {
		return nil
	}
	code := slices.Clone(src)
	for _, token := range tokens {
		if token.Type != hclsyntax.TokenComment {
			continue
		}
		for i := token.Range.Start.Byte; i < token.Range.End.Byte; i++ {
			code[i] = min(code[i], utf8.RuneSelf-1)
		}
	}
	if problem := (*textfile.Error)(nil); errors.As(textfile.Check(code), &problem) {
		at := hcl.Range{Filename: path, Start: hcl.Pos{Line: problem.Line, Column: 1}}
		return hcl.Diagnostics{invalid(at, "Invalid encoding", "This line "+problem.Problem+".")}
	}
	return nil
}

// tooComplex returns where and why tokens are too much for the parser, or no problem.
func tooComplex(tokens hclsyntax.Tokens, limit int) (at hcl.Range, problem string) {
	if len(tokens) > limit {
		return tokens[limit].Range, fmt.Sprintf("has more than %d names, values and symbols", limit)
	}
	depth, signs := 0, 0
	for _, token := range tokens {
		switch token.Type {
		case hclsyntax.TokenBang, hclsyntax.TokenMinus:
			signs++
		default:
			signs = 0
		}
		switch token.Type {
		case hclsyntax.TokenOParen, hclsyntax.TokenOBrack, hclsyntax.TokenOBrace, hclsyntax.TokenOQuote,
			hclsyntax.TokenOHeredoc, hclsyntax.TokenTemplateInterp, hclsyntax.TokenTemplateControl:
			depth++
		case hclsyntax.TokenCParen, hclsyntax.TokenCBrack, hclsyntax.TokenCBrace, hclsyntax.TokenCQuote,
			hclsyntax.TokenCHeredoc, hclsyntax.TokenTemplateSeqEnd:
			depth--
		}
		if depth+signs > maxNesting {
			return token.Range, fmt.Sprintf("is nested more than %d levels deep", maxNesting)
		}
	}
	return hcl.Range{}, ""
}

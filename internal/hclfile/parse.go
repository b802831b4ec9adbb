// Package hclfile parses HCL that may come from anybody, and reports mistakes in files with their positions.
//
// It must not know what a file means, and it evaluates no expression.
package hclfile

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"waypoint/internal/textfile"
)

// MaxNesting is how deeply brackets, templates and signs may be nested. The parser is recursive: deep
// nesting takes much memory, and a process cannot recover from a stack overflow.
const MaxNesting = 256

// MaxStatement is how many names, values and symbols one attribute or block of the top level may have. Chains of
// operators make the parser and the evaluation recurse too.
const MaxStatement = 16 << 10

// MaxNumber is how many characters a number may have. The time to convert one grows with the square of its digits.
const MaxNumber = 4096

// maxCopied limits the bytes that the parser copies to join the lines and escapes of texts. For each of these parts, it
// copies all that come before it in the text.
const maxCopied = 1 << 30

// Parse parses a file that has at most maxTokens names, values and symbols.
func Parse(src []byte, path string, maxTokens int) (*hcl.File, hcl.Diagnostics) {
	tokens, _ := hclsyntax.LexConfig(src, path, hcl.InitialPos) // the parser reports its errors too
	if diags := checkEncoding(tokens, src, path); diags.HasErrors() {
		return nil, diags
	}
	if at, problem := TooComplex(tokens, maxTokens); problem != "" {
		return nil, hcl.Diagnostics{Invalid(at, "The file is too complex", "It "+problem+"; split or simplify it.")}
	}
	return hclsyntax.ParseConfig(src, path, hcl.InitialPos)
}

// checkEncoding refuses bytes that are not UTF-8, except in comments. It also reports invisible characters,
// for which the parser has only a confusing message.
func checkEncoding(tokens hclsyntax.Tokens, src []byte, path string) hcl.Diagnostics {
	for _, token := range tokens {
		r, _ := utf8.DecodeRune(token.Bytes)
		if token.Type == hclsyntax.TokenInvalid && unicode.In(r, unicode.Zs, unicode.Cf) {
			detail := fmt.Sprintf("%U may come from a web page or a word processor: "+
				"delete it, or type a space instead.", r)
			return hcl.Diagnostics{Invalid(token.Range, "Invisible character", detail)}
		}
	}
	if utf8.Valid(src) {
		return nil
	}
	// The check runs on a copy in which the comments are ASCII.
	code := slices.Clone(src)
	for _, token := range tokens {
		if token.Type != hclsyntax.TokenComment {
			continue
		}
		for i := token.Range.Start.Byte; i < token.Range.End.Byte; i++ {
			code[i] = min(code[i], utf8.RuneSelf-1)
		}
	}
	var problem *textfile.Error
	if errors.As(textfile.Check(code), &problem) {
		at := hcl.Range{Filename: path, Start: hcl.Pos{Line: problem.Line, Column: 1}}
		return hcl.Diagnostics{Invalid(at, "Invalid encoding", "This line "+problem.Problem+".")}
	}
	return nil
}

// TooComplex returns where and why tokens are too many or too deeply nested for the parser. The problem
// completes a sentence about the file, such as "has more than 10 names", and is empty if there is none.
func TooComplex(tokens hclsyntax.Tokens, maxTokens int) (at hcl.Range, problem string) {
	if len(tokens) > maxTokens {
		return tokens[maxTokens].Range, fmt.Sprintf("has more than %d names, values and symbols", maxTokens)
	}
	if at, problem := tooLong(tokens); problem != "" {
		return at, problem
	}
	depth, signs, statementStart := 0, 0, 0
	for i, token := range tokens {
		if depth == 0 && (token.Type == hclsyntax.TokenNewline || endsLine(token)) {
			statementStart = i
		}
		if i-statementStart > MaxStatement {
			return token.Range, fmt.Sprintf("has more than %d names, values and symbols in one part", MaxStatement)
		}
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
		if depth+signs > MaxNesting {
			return token.Range, fmt.Sprintf("is nested more than %d levels deep", MaxNesting)
		}
	}
	return hcl.Range{}, ""
}

// tooLong is the part of TooComplex that is about numbers and texts.
func tooLong(tokens hclsyntax.Tokens) (at hcl.Range, problem string) {
	joined, copied := 0, 0
	for _, token := range tokens {
		if token.Type == hclsyntax.TokenNumberLit && len(token.Bytes) > MaxNumber {
			return token.Range, fmt.Sprintf("has a number of more than %d characters", MaxNumber)
		}
		if token.Type != hclsyntax.TokenStringLit && token.Type != hclsyntax.TokenQuotedLit {
			joined = 0
			continue
		}
		joined += len(token.Bytes)
		copied += joined
		if copied > maxCopied {
			return token.Range, "has a text with too many lines or escapes, which file() could read instead"
		}
	}
	return hcl.Range{}, ""
}

// endsLine reports whether a token is a comment that includes the end of its line.
func endsLine(token hclsyntax.Token) bool {
	return token.Type == hclsyntax.TokenComment && bytes.HasSuffix(token.Bytes, []byte("\n"))
}

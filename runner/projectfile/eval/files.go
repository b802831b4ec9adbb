package eval

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"

	"waypoint/internal/textfile"
)

// maxFile is the size of the largest file that is read, in bytes: a project file, a
// template, or a file that an expression reads.
const maxFile = 1 << 20

// readRegular reads a file of at most maxFile bytes. Devices and pipes may never end.
func readRegular(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	src, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err == nil && len(src) > maxFile {
		err = fmt.Errorf("%s is larger than %d KiB", path, maxFile>>10)
	}
	return src, err
}

// ReadText is readRegular with a decoder of package textfile.
func ReadText(path string, decode func([]byte) ([]byte, error)) ([]byte, error) {
	src, err := readRegular(path)
	if err != nil {
		return nil, err
	}
	if src, err = decode(src); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return src, nil
}

func decodeUnlessUTF8(raw []byte) ([]byte, error) {
	if utf8.Valid(raw) {
		return raw, nil
	}
	return textfile.Decode(raw)
}

// fileFunction returns the function "file".
func fileFunction(e *Evaluator, decode func([]byte) ([]byte, error)) function.Function {
	return textFunction("Returns the [text](#text) of a file of at most 1 MiB.", func(args []string) (string, error) {
		src, err := ReadText(e.Path(args[0]), decode)
		e.meter.spend(int64(len(src)))
		if problem := (*textfile.Error)(nil); errors.As(err, &problem) {
			err = fmt.Errorf("%s: %w, or use filebase64", args[0], problem)
		}
		return string(src), err
	}, "path")
}

// keepDelivered makes file(...) return the bytes of a file if they are the whole content of a file for
// instances, whose app may need its line ends and byte order mark.
func keepDelivered(e *Evaluator, body *hclsyntax.Body) {
	keep := func(expr *hclsyntax.Expression) {
		if call, ok := (*expr).(*hclsyntax.FunctionCallExpr); ok && call.Name == "file" {
			*expr = rescope(call, func(inner *hcl.EvalContext) {
				inner.Functions = map[string]function.Function{"file": fileFunction(e, decodeUnlessUTF8)}
			})
		}
	}
	for _, block := range body.Blocks {
		if content := block.Body.Attributes["content"]; block.Type == "file" && content != nil {
			keep(&content.Expr)
		}
		if byPath := block.Body.Attributes["file"]; byPath != nil {
			if object, ok := byPath.Expr.(*hclsyntax.ObjectConsExpr); ok {
				for i := range object.Items {
					keep(&object.Items[i].ValueExpr)
				}
			}
		}
		keepDelivered(e, block.Body)
	}
}

// addFileFunctions adds the functions that read files. Their paths are relative to the
// project's directory.
func (e *Evaluator) addFileFunctions(all map[string]function.Function) {
	all["file"] = fileFunction(e, textfile.Decode)
	all["filebase64"] = textFunction("Returns the content of a file of at most 1 MiB, in base64.", func(args []string) (string, error) {
		src, err := readRegular(e.Path(args[0]))
		e.meter.spend(int64(len(src)))
		return base64.StdEncoding.EncodeToString(src), err
	}, "path")
	all["fileexists"] = function.New(&function.Spec{
		Description: "Returns true if there is a file at the path.",
		Params:      []function.Parameter{{Name: "path", Type: cty.String}},
		Type:        function.StaticReturnType(cty.Bool),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			info, err := os.Stat(e.Path(args[0].AsString()))
			return cty.BoolVal(err == nil && info.Mode().IsRegular()), nil
		},
	})
	all["envfile"] = envFileFunction(e)
	all["fileset"] = e.fileSet()
	all["base64encode"] = textFunction("Encodes text in base64.", func(args []string) (string, error) {
		return base64.StdEncoding.EncodeToString([]byte(args[0])), nil
	}, "str")
	all["base64decode"] = textFunction("Decodes text from base64.", func(args []string) (string, error) {
		decoded, err := base64.StdEncoding.DecodeString(args[0])
		if err == nil && !utf8.Valid(decoded) {
			err = errors.New("the decoded value is not UTF-8 text")
		}
		return string(decoded), err
	}, "str")
	all["base64gzip"] = textFunction("Compresses text with gzip and encodes that in base64.", func(args []string) (string, error) {
		var compressed bytes.Buffer
		w := gzip.NewWriter(&compressed)
		_, err := io.WriteString(w, args[0])
		err = errors.Join(err, w.Close())
		return base64.StdEncoding.EncodeToString(compressed.Bytes()), err
	}, "str")
	all["urlencode"] = textFunction("Encodes text for the query of a URL.", func(args []string) (string, error) {
		return url.QueryEscape(args[0]), nil
	}, "str")
	addPathFunctions(all, e.Path)
}

func addPathFunctions(all map[string]function.Function, absolute func(path string) string) {
	all["abspath"] = textFunction("Returns the absolute path of one that may be relative to the project's directory.", func(args []string) (string, error) {
		return absolute(args[0]), nil
	}, "path")
	all["basename"] = textFunction("Returns the last component of a path.", func(args []string) (string, error) {
		return filepath.Base(args[0]), nil
	}, "path")
	all["dirname"] = textFunction("Returns a path without its last component.", func(args []string) (string, error) {
		return filepath.Dir(args[0]), nil
	}, "path")
	all["pathexpand"] = textFunction("Returns a path in which \"~\" at the beginning is replaced by the home directory.", func(args []string) (string, error) {
		rest, ok := strings.CutPrefix(args[0], "~")
		if !ok || rest != "" && rest[0] != '/' {
			return args[0], nil
		}
		home, err := os.UserHomeDir()
		return filepath.Join(home, rest), err
	}, "path")
}

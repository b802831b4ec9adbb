package eval

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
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

// readRegular reads a regular file of at most maxFile bytes. It refuses devices and pipes, which may never end.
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

// ReadText reads a regular file of at most 1 MiB and converts it with decode, a decoder of package textfile.
func ReadText(path string, decode func([]byte) ([]byte, error)) ([]byte, error) {
	src, err := readRegular(path)
	if err != nil {
		return nil, err
	}
	src, err = decode(src)
	if err != nil {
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

// fileFunction returns the function "file", which converts the bytes of a file with decode.
func (e *Evaluator) fileFunction(decode func([]byte) ([]byte, error)) function.Function {
	read := func(args []string) (string, error) {
		if err := e.CheckPath(e.Path(args[0])); err != nil {
			return "", err
		}
		src, err := ReadText(e.Path(args[0]), decode)
		e.meter.spend(int64(len(src)))
		var problem *textfile.Error
		if errors.As(err, &problem) {
			err = fmt.Errorf("%s: %w, or use filebase64", args[0], problem)
		}
		return string(src), err
	}
	return textFunction("Returns the [text](#text) of a file of at most 1 MiB.", read, "path")
}

// keepDeliveredBytes finds the calls of file(...) whose result is the whole content of a file for instances, and makes
// them return UTF-8 files unchanged. The app may need the line ends and the byte order mark.
func (e *Evaluator) keepDeliveredBytes(body *hclsyntax.Body) {
	keep := func(expr *hclsyntax.Expression) {
		if call, ok := (*expr).(*hclsyntax.FunctionCallExpr); ok && call.Name == "file" {
			*expr = rescope(call, func(inner *hcl.EvalContext) {
				inner.Functions = map[string]function.Function{"file": e.fileFunction(decodeUnlessUTF8)}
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
		e.keepDeliveredBytes(block.Body)
	}
}

// addFileFunctions adds the functions that read files. Their paths are relative to the
// project's directory.
func (e *Evaluator) addFileFunctions(all map[string]function.Function) {
	all["file"] = e.fileFunction(textfile.Decode)
	readBase64 := func(args []string) (string, error) {
		if err := e.CheckPath(e.Path(args[0])); err != nil {
			return "", err
		}
		src, err := readRegular(e.Path(args[0]))
		e.meter.spend(int64(len(src)))
		return base64.StdEncoding.EncodeToString(src), err
	}
	all["filebase64"] = textFunction("Returns the content of a file of at most 1 MiB, in base64.", readBase64, "path")
	all["fileexists"] = function.New(&function.Spec{
		Description: "Returns true if there is a file at the path.",
		Params:      []function.Parameter{{Name: "path", Type: cty.String}},
		Type:        function.StaticReturnType(cty.Bool),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			path := e.Path(args[0].AsString())
			info, err := os.Stat(path)
			return cty.BoolVal(err == nil && info.Mode().IsRegular() && e.CheckPath(path) == nil), nil
		},
	})
	all["envfile"] = e.envFileFunction()
	all["fileset"] = e.fileSet()
}

// addPathFunctions adds the functions that compute paths without reading files.
func (e *Evaluator) addPathFunctions(all map[string]function.Function) {
	add := func(name string, impl func(path string) string, description string) {
		all[name] = textFunction(description, func(args []string) (string, error) { return impl(args[0]), nil }, "path")
	}
	add("abspath", e.Path, "Makes a path absolute. A relative path begins at the project's directory.")
	add("basename", filepath.Base, "Returns the last component of a path.")
	add("dirname", filepath.Dir, "Returns a path without its last component.")
	all["pathexpand"] = textFunction("Replaces `~` at the beginning of a path with the home directory.", expandHome,
		"path")
}

func expandHome(args []string) (string, error) {
	path := args[0]
	if path != "~" && !strings.HasPrefix(path, "~/") {
		return path, nil
	}
	home, err := os.UserHomeDir()
	return filepath.Join(home, path[1:]), err
}
